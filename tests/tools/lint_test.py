"""Which files `./run lint` checks, and with which tools."""

import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
from lint import commands_for, is_about_other_files, tidy_units  # noqa: E402
from lint_cache import LintCache  # noqa: E402
from new_files import git, new_files  # noqa: E402


class NewFilesTest(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        git(self.root, "init")
        self.write("old.cc", "first")
        self.commit()
        self.base = git(self.root, "rev-parse", "HEAD")[0]

    def write(self, name, word):
        (self.root / name).write_text(f"{word}\n" * 20)

    def commit(self):
        git(self.root, "add", "-A")
        git(self.root, "-c", "user.name=test", "-c", "user.email=test@localhost",
            "-c", "commit.gpgsign=false", "commit", "-m", "step")

    def test_created_files_are_new_and_edited_files_are_not(self):
        self.write("old.cc", "edited")
        self.write("committed file.cc", "second")
        self.commit()
        self.write("untracked.cc", "third")
        self.assertEqual(new_files(self.root, self.base), ["committed file.cc", "untracked.cc"])

    def test_moved_file_stays_old_after_a_rewrite(self):
        git(self.root, "mv", "old.cc", "moved.cc")
        self.assertEqual(new_files(self.root, self.base), [])
        self.commit()
        self.write("moved.cc", "rewritten")
        self.write("old.cc", "unrelated")
        self.commit()
        self.assertEqual(new_files(self.root, self.base), ["old.cc"])

    def test_moved_new_file_stays_new(self):
        self.write("a.cc", "second")
        self.commit()
        git(self.root, "mv", "a.cc", "b.cc")
        self.commit()
        self.assertEqual(new_files(self.root, self.base), ["b.cc"])


class CacheTest(unittest.TestCase):
    INPUTS = {"a/main.cc": '#include "b/direct.h"\n#include <vector>\n',
              "a/other.cc": '#if X\n#  include "beside.h"\n#endif\n', "a/beside.h": "",
              "b/direct.h": '#include "b/nested.h"\n', "b/nested.h": '#include "b/direct.h"\n',
              ".clang-tidy": "", "a/CMakeLists.txt": "", "cmake/Options.cmake": "", "b/x.proto": ""}
    UNRELATED = {"b/unused.h": "", "README.md": ""}

    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory())).resolve()
        for name, text in (self.INPUTS | self.UNRELATED).items():
            (self.root / name).parent.mkdir(exist_ok=True)
            (self.root / name).write_text(text)

    def entry(self, *flags, packages="clang 1"):
        cache = LintCache(self.root, self.root / "cache", self.INPUTS | self.UNRELATED, packages)
        return cache.entry(["tidy", "a/main.cc", f"--extra-arg=-include{self.root}/a/other.cc",
                            *flags])

    def test_only_a_changed_input_invalidates_a_result(self):
        for name, text in (self.INPUTS | self.UNRELATED).items():
            with self.subTest(name):
                before = self.entry()
                (self.root / name).write_text(text + "\n")
                self.assertEqual(self.entry() != before, name in self.INPUTS)

    def test_checkouts_share_results(self):
        first = self.entry()
        self.setUp()
        self.assertNotEqual(self.entry(), first)
        self.assertEqual(self.entry().name, first.name)

    def test_flags_and_packages_are_inputs(self):
        self.assertEqual(len({self.entry(), self.entry("-x"), self.entry(packages="clang 2")}), 3)


class ToolsTest(unittest.TestCase):
    def test_tests_are_linted_but_not_type_checked(self):
        tools = ["clang-format", "clang-tidy", "shellcheck", "flake8", "mypy", "eslint", "tsc"]
        for file, expected in {
            "tests/a.h": ["clang-format", "clang-tidy"], "run": ["shellcheck"], "LICENSE": [],
            "bench/a.py": ["flake8", "mypy"], "tests/a.py": ["flake8"],
            "web/a.js": ["eslint", "tsc"], "tests/a.mjs": ["eslint"],
        }.items():
            with self.subTest(file):
                commands = str(commands_for([file]))
                self.assertEqual([tool for tool in tools if tool in commands], expected)

    def test_files_with_an_entry_point_are_checked_separately(self):
        fuzzers = ["tests/fuzz/etcd_snapshot_fuzz.cc", "tests/fuzz/settings_fuzz.cc"]
        self.assertEqual([unit[0] for unit in tidy_units(fuzzers)], fuzzers)
        self.assertEqual(len(tidy_units(["ap/replica/rebuild.cc", "ap/replica/refill.cc"])), 1)

    def test_only_type_errors_in_imported_files_are_ignored(self):
        command = ["tsc", "web/new.js"]
        imported = "web/old.js(1,2): error TS7006: x\n"
        self.assertTrue(is_about_other_files(imported, command))
        for output in (imported + "web/new.js(1,2): error TS7006: x\n",
                       imported + "error TS5023: unknown option\n", "crashed"):
            self.assertFalse(is_about_other_files(output, command))


if __name__ == "__main__":
    unittest.main()
