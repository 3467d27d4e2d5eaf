"""The commands of the README's quick start pass in a minimal root of Debian.

They install their packages from the mirrors that the host uses, and compile without a cache. The
checkout is a copy of the working tree. The process suites expect the clients of Debian 12, so
Debian 13 runs only the tier `fast`.
"""

import os
import re
import shutil
import subprocess
from pathlib import Path

from host import ROOT, run
from cluster import case, main
from roots import PATH, unpacked

TESTS = {"debian12": "./run test", "debian13": "./run test fast"}
# The settings with which the host reaches its mirrors.
NETWORK_VARIABLES = re.compile(r"(https?|no)_proxy|npm_config_registry", re.IGNORECASE)
CERTIFICATES = "NODE_EXTRA_CA_CERTS"


def copy_checkout(target):
    """Some suites build earlier releases, so the copy has the history."""
    run("git", "clone", "--quiet", "--no-checkout", "--no-hardlinks", ROOT, target)
    run("git", "reset", "--quiet", cwd=target)
    files = run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=ROOT)
    for name in files.split("\0"):
        if (ROOT / name).is_file():
            (target / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, target / name)


def prepare(root):
    """Adds the checkout and the network settings. Returns the environment for the commands."""
    copy_checkout(root.path / "root/capstan")
    for name in "etc/hosts", "etc/resolv.conf":
        shutil.copy(Path("/", name), root.path / name)
    environment = {name: value for name, value in os.environ.items()
                   if NETWORK_VARIABLES.fullmatch(name)}
    if CERTIFICATES in os.environ:
        environment[CERTIFICATES] = "/etc/host-certificates.pem"
        shutil.copy(os.environ[CERTIFICATES], root.path / "etc/host-certificates.pem")
    return environment | {"PATH": PATH, "HOME": "/root"}


def shell(root, environment, script):
    """Runs a script in the checkout, and returns its output. No process outlives it."""
    print(f"$ {script}", flush=True)
    command = root.command("sh", "-c", f"cd /root/capstan && {script}",
                           unshare=["--pid", "--kill-child"])
    lines = []
    with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, errors="replace",
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        for line in process.stdout:
            print(f"| {line}", end="", flush=True)  # the counts in it are not those of this suite
            lines.append(line)
    assert process.returncode == 0, f"`{script}` exited with code {process.returncode}"
    return "".join(lines)


@case(TESTS)
def quick_start(name):
    with unpacked(name) as root:
        assert not (root.path / "usr/bin/g++").exists()
        environment = prepare(root)
        assert re.search(r"^ *linearizable +yes ", shell(root, environment, "./run"), re.MULTILINE)
        summary = shell(root, environment, TESTS[name]).splitlines()[-1]
        assert re.fullmatch(r"[1-9]\d* passed, 0 failed, \d+ skipped", summary), summary


if __name__ == "__main__":
    main()
