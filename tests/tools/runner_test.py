"""The test runner must never report a failed, skipped or empty suite as passed."""

import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

TOOLS = Path(__file__).resolve().parents[2] / "tools"
sys.path.insert(0, str(TOOLS))
from run_tests import add_up  # noqa: E402


class RunnerTest(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def command(self, name, script, *flags):
        return [sys.executable, "-B", str(TOOLS / "run_suite.py"), f"--name={name}",
                f"--logs={self.directory}", *flags, "--", "sh", "-c", script]

    def run_suite(self, script, *flags, expected_skips=None):
        path = self.directory / "expected"
        path.write_text(expected_skips or "")
        variable = {"CAPSTAN_EXPECTED_SKIPS": "" if expected_skips is None else str(path)}
        result = subprocess.run(self.command("a/b", script, *flags), env=os.environ | variable,
                                capture_output=True, text=True)
        counts = result.stdout.splitlines()[-1].split()[::2]
        return result.returncode, *map(int, counts)

    def test_counts_and_exit_code_must_agree(self):
        for script, expected in {
            "echo 3 passed, 0 failed": (0, 3, 0, 0),
            "echo 3 passed, 2 failed": (1, 3, 2, 0),
            "echo 3 passed, 0 failed; exit 1": (1, 3, 1, 0),
            "echo 3 passed, 0 failed; kill -9 $$": (1, 3, 1, 0),
            "echo 3 passed, 0 failed, 2 skipped": (77, 3, 0, 2),
            "echo skipped: no tool; echo 3 passed, 0 failed": (77, 3, 0, 1),
            "echo 0 passed, 0 failed": (1, 0, 1, 0),
            "true": (1, 0, 1, 0),
        }.items():
            with self.subTest(script):
                self.assertEqual(self.run_suite(script), expected)

    def test_exit_code_is_one_result(self):
        for script, expected in {"true": (0, 1, 0, 0), "false": (1, 0, 1, 0),
                                 "exit 77": (77, 0, 0, 1),
                                 "echo skipped: no disk": (77, 0, 0, 1)}.items():
            with self.subTest(script):
                self.assertEqual(self.run_suite(script, "--exit-code"), expected)

    def test_only_listed_skips_are_accepted(self):
        script = "echo skipped: no tool; exit 77"
        self.assertEqual(self.run_suite(script, expected_skips="a/*: no tool\n")[0], 77)
        for listed in ("", "a/b: no disk\n", "c/*\n"):
            self.assertEqual(self.run_suite(script, expected_skips=listed)[0], 1)
        self.assertEqual(self.run_suite("exit 77", expected_skips="")[0], 1)

    def test_sanitizer_report_of_any_process_fails(self):
        script = 'echo overflow >"${ASAN_OPTIONS#log_path=}.1"; echo 1 passed, 0 failed'
        self.assertEqual(self.run_suite(script), (1, 1, 1, 0))

    def test_total_of_a_ctest_run_includes_timeouts(self):
        suites = {"good": ("echo 4 passed, 0 failed", 100), "hangs": ("sleep 100", 1),
                  "skips": ("echo 1 passed, 0 failed, 2 skipped", 100)}
        with (self.directory / "CTestTestfile.cmake").open("w") as file:
            for name, (script, timeout) in suites.items():
                words = " ".join(f"[[{word}]]" for word in self.command(name, script))
                file.write(f"add_test({name} {words})\nset_tests_properties({name} PROPERTIES"
                           f" TIMEOUT {timeout} SKIP_RETURN_CODE 77)\n")
        subprocess.run(["ctest", "--output-junit", "report.xml"], cwd=self.directory,
                       env=os.environ | {"CAPSTAN_EXPECTED_SKIPS": ""}, capture_output=True)
        total, notes = add_up(self.directory / "report.xml", self.directory)
        self.assertEqual(str(total), "5 passed, 1 failed, 2 skipped")
        self.assertIn("hangs", notes[0])


if __name__ == "__main__":
    unittest.main()
