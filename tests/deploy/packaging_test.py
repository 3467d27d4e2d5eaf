"""Gives small C programs to the tools that collect the notices and check the archive.

Usage: /usr/bin/python3 -B tests/deploy/packaging_test.py
"""
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import runner
from notices import ROOT

sys.path.append(str(ROOT / "tools"))
from package_archive import PackagingError, add_program, portability_problems  # noqa: E402


class Scratch(unittest.TestCase):
    def setUp(self):
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="with space ")))

    def write(self, name, text):
        path = self.scratch / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text)
        return path


class Notices(Scratch):
    """The program is built as CMake's Makefiles would build it."""

    FLAGS = ["-MD", "-MF", "main.o.d", "-c", "main.c"]

    def compile(self, build):
        subprocess.run(["cc", *self.FLAGS], cwd=build, check=True)

    def notices(self, source="", libraries=(), embedded=""):
        build = self.write("build/main.c", source + "\nint main(void) { return 0; }\n").parent
        self.compile(build)
        subprocess.run(["cc", "main.o", *libraries, "-Wl,--dependency-file=a.out.linked"],
                       cwd=build, check=True)
        self.write("build/a.out.objects", f"{build}/main.o\n")
        self.write("build/a.out.embedded", f"{embedded}\n")
        return subprocess.run(["sh", ROOT / "tools/package_notices.sh", build / "a.out"],
                              capture_output=True)

    def packages(self, **program):
        done = self.notices(**program)
        self.assertEqual(done.returncode, 0, done.stderr)
        return {name for name in ("libxxhash-dev", "liblmdb-dev", "libjs-dygraphs")
                if Path(f"/usr/share/doc/{name}/copyright").read_bytes() in done.stdout}

    def test_header_only_library(self):
        self.assertEqual(self.packages(source="#include <xxhash.h>"), {"libxxhash-dev"})

    def test_static_library(self):
        self.assertEqual(self.packages(libraries=["-l:liblmdb.a"]), {"liblmdb-dev"})

    def test_embedded_file(self):
        self.assertEqual(self.packages(embedded="/usr/share/javascript/dygraphs/dygraph.min.js"),
                         {"libjs-dygraphs"})

    def test_header_from_outside_debian_needs_its_own_notice(self):
        header = self.write("vendor/vendor.h", "")
        done = self.notices(f'#include "{header}"')
        self.assertNotEqual(done.returncode, 0)
        self.assertIn(f"{header} has no notice", done.stderr.decode())
        self.write("vendor/copyright", "Copyright the vendor\n")
        self.assertIn(b"Copyright the vendor", self.notices(f'#include "{header}"').stdout)


class NoticesWithNinja(Notices):
    def compile(self, build):
        self.write("build/build.ninja", f"rule cc\n  command = cc {' '.join(self.FLAGS)}\n"
                   "  depfile = main.o.d\n  deps = gcc\nbuild main.o: cc main.c\n")
        subprocess.run(["ninja", "--quiet"], cwd=build, check=True)


class Portability(Scratch):
    """The program needs libouter, which needs libinner."""

    SEARCH_PATH = "-Wl,--disable-new-dtags,-rpath,$ORIGIN/../lib/capstan"
    NEW_CALL = "unsigned arc4random(void); unsigned draw(void) { return arc4random(); }"

    def compile(self, name, source, *flags):
        subprocess.run(["cc", "-o", name, self.write("source.c", source), "-L.", *flags],
                       cwd=self.scratch, check=True)

    def stage(self, program="", inner="", flags=(SEARCH_PATH,)):
        self.compile("libinner.so", "int inner(void) { return 7; }" + inner, "-shared", "-fPIC")
        self.compile("libouter.so", "int inner(void); int outer(void) { return inner(); }",
                     "-shared", "-fPIC", "-linner")
        self.compile("program", "int outer(void); int main(void) { return outer(); }" + program,
                     "-louter", *flags, f"-Wl,-rpath,{self.scratch}")
        tree = self.scratch / "tree"
        add_program(tree, self.scratch / "program", self.scratch / "runtime")
        return tree

    def test_moved_tree_runs_without_the_original_libraries(self):
        tree = self.stage().rename(self.scratch / "moved")
        for library in self.scratch.glob("*.so"):
            library.unlink()
        self.assertEqual(subprocess.call(tree / "bin/capstan"), 7)

    def test_new_glibc_symbol_in_the_program(self):
        with self.assertRaisesRegex(PackagingError, "capstan needs GLIBC_2.36 for arc4random"):
            self.stage(program=self.NEW_CALL)

    def test_new_glibc_symbol_in_a_library(self):
        with self.assertRaisesRegex(PackagingError, "libinner.so needs GLIBC_2.36 for arc4random"):
            self.stage(inner=self.NEW_CALL)

    def test_new_glibc_feature(self):
        with self.assertRaisesRegex(PackagingError, "capstan needs GLIBC_ABI_DT_RELR"):
            self.stage(flags=[self.SEARCH_PATH, "-Wl,-z,pack-relative-relocs"])

    def test_library_that_only_the_build_machine_has(self):
        tree = self.stage()
        (tree / "lib/capstan/libinner.so").unlink()
        self.assertEqual(portability_problems(tree),
                         ["libinner.so is needed, but is not loaded from lib/capstan"])

    def test_library_that_is_not_found(self):
        with self.assertRaisesRegex(PackagingError, "libinner.so is needed"):
            self.stage(flags=[self.SEARCH_PATH, "-Wl,--enable-new-dtags"])

    def test_library_that_is_needed_by_its_path(self):
        self.compile("libfixed.so", "int fixed;", "-shared", "-fPIC")
        with self.assertRaisesRegex(PackagingError, "/libfixed.so is needed"):
            self.stage("extern int fixed; int get(void) { return fixed; }",
                       flags=[self.SEARCH_PATH, self.scratch / "libfixed.so"])

    def test_runtime_library_that_lacks_a_symbol(self):
        (self.scratch / "runtime").mkdir()
        self.compile("runtime/libinner.so", "int other;", "-shared", "-fPIC")
        with self.assertRaisesRegex(PackagingError, "undefined symbol: inner"):
            self.stage()


if __name__ == "__main__":
    runner.main()
