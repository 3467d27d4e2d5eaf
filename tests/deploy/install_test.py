"""Checks `cmake --install` and the contents of the .deb in temporary directories.

Usage: /usr/bin/python3 -B tests/deploy/install_test.py BUILD_DIRECTORY
"""
import gzip
import os
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import notices
import runner

GENERATED = {
    "share/man/man1/capstan.1": ("help", "man"),
    "share/bash-completion/completions/capstan": ("completion", "bash"),
    "share/zsh/site-functions/_capstan": ("completion", "zsh"),
    "share/fish/vendor_completions.d/capstan.fish": ("completion", "fish"),
}
EXAMPLES = {f"share/capstan/examples/{name}.toml" for name in ("bank", "inventory", "social-feed")}
EXAMPLES |= {f"share/capstan/examples/{name}.lua"
             for name in ("cart", "rate-limiter", "seats", "transfers", "usernames")}
EXAMPLES |= {f"share/capstan/examples/{name}" for name in (
    "node-tickets/package.json", "node-tickets/tickets.cjs", "pytest-shop/test_shop.py")}
LICENCE, NOTICES = "share/doc/capstan/LICENSE", "share/doc/capstan/THIRD-PARTY-NOTICES"
PACKAGED = {
    *(f"usr/{path}" for path in EXAMPLES),
    "etc/capstan/server.toml",
    "usr/bin/capstan",
    "usr/lib/systemd/system/capstan.service",
    "usr/share/bash-completion/completions/capstan",
    "usr/share/capstan/rolling-upgrade",
    "usr/share/doc/capstan/NEWS.gz",
    "usr/share/doc/capstan/changelog.gz",
    "usr/share/doc/capstan/copyright",
    "usr/share/fish/vendor_completions.d/capstan.fish",
    "usr/share/man/man1/capstan.1.gz",
    "usr/share/zsh/vendor-completions/_capstan",
}


def files_under(root):
    return {str(path.relative_to(root)) for path in root.rglob("*") if path.is_file()}


class Installation(unittest.TestCase):
    def setUp(self):
        self.build = Path(sys.argv[1]).resolve()
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def output(self, *command, **options):
        result = subprocess.run(command, cwd=self.scratch, capture_output=True, text=True,
                                **options)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        return result.stdout

    def check_prefix(self, prefix):
        self.assertEqual(files_under(prefix), {"bin/capstan", "share/capstan/rolling-upgrade",
                                               LICENCE, NOTICES, *EXAMPLES, *GENERATED})
        self.assertEqual(notices.missing(prefix / NOTICES), [])
        for path, arguments in GENERATED.items():
            self.assertEqual((prefix / path).read_text(),
                             self.output(prefix / "bin/capstan", *arguments))
        with tempfile.TemporaryDirectory() as out:
            report = self.output(prefix / "bin/capstan", "compare", "--workload=cart", "--quick",
                                 "--net=virtual", f"--out={out}")
        self.assertIn("no lost item", report)

    def install(self, prefix, destdir=""):
        # Naming the default component preserves the install_manifest.txt of a real installation.
        self.output("cmake", "--install", self.build, "--prefix", prefix,
                    "--component", "Unspecified", env=os.environ | {"DESTDIR": destdir})

    def test_relative_prefix_with_a_space(self):
        self.install("my prefix")
        self.check_prefix(self.scratch / "my prefix")

    def test_destdir(self):
        prefix = self.scratch / "prefix"
        self.install(prefix, f"{self.scratch}/stage")
        self.check_prefix(Path(f"{self.scratch}/stage{prefix}"))
        self.assertFalse(prefix.exists())

    def pack(self, *options):
        for tool in ("dpkg-deb", "dpkg-shlibdeps", "file"):
            if not shutil.which(tool):
                self.skipTest(f"{tool} is not installed")
        self.output("cpack", "-G", "DEB", "--config", self.build / "CPackConfig.cmake",
                    "-B", self.scratch, *options, umask=0o077)
        package, = self.scratch.glob("capstan_*.deb")
        return package

    def test_debian_package_with_another_program(self):
        package = self.pack("-D", f"CAPSTAN_PROGRAM={shutil.which('echo')}")
        self.output("dpkg-deb", "--extract", package, "root")
        self.assertEqual(self.output(self.scratch / "root/usr/bin/capstan", "version"), "version\n")

    def test_debian_package(self):
        package = self.pack()
        root, control = self.scratch / "root", self.scratch / "control"
        self.output("dpkg-deb", "--extract", package, root)
        self.output("dpkg-deb", "--control", package, control)

        self.assertEqual(files_under(root), PACKAGED)
        self.assertEqual(notices.missing(root / "usr/share/doc/capstan/copyright"), [])
        for line in self.output("dpkg-deb", "--contents", package).splitlines():
            self.assertRegex(line, r"^(.rwxr-xr-x|-rw-r--r--) root/root ")
        program = root / "usr/bin/capstan"
        self.assertIn(", stripped", self.output("file", program))
        manual = gzip.decompress((root / "usr/share/man/man1/capstan.1.gz").read_bytes())
        self.assertEqual(manual.decode(), self.output(program, "help", "man"))

        fields = dict(re.findall(r"^(\w+): (.*)$", (control / "control").read_text(), re.M))
        self.assertEqual(self.output(program, "version"), f"capstan {fields['Version']}\n")
        for name in ("adduser", "procps", "libc6", "libssl3", "libsystemd0", "libuv1"):
            self.assertIn(name, fields["Depends"])
        self.assertEqual((control / "conffiles").read_text(), "/etc/capstan/server.toml\n")
        for script in ("postinst", "prerm", "postrm"):
            self.assertEqual((control / script).stat().st_mode & 0o777, 0o755)
            self.output("sh", "-n", control / script)
            self.assertNotRegex((control / script).read_text(), r"\b(rm|deluser|userdel)\b")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    runner.main()
