"""The test runner must never report a failed, skipped or empty suite as passed."""

import json
import os
import re
import shutil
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


class DriverTest(unittest.TestCase):
    """Runs the drivers in a project with one early suite and one that needs a test program."""

    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="a b")))
        shutil.copytree(TOOLS, self.root / "tools")
        shutil.copytree(TOOLS.parent / ".ci", self.root / ".ci")
        (self.root / "CMakePresets.json").write_text(json.dumps({
            "version": 6,
            "configurePresets": [{"name": "p", "binaryDir": "build", "generator": "Ninja"}],
            "testPresets": [{"name": name, "configurePreset": "p", "execution": {"jobs": 4}}
                            for name in ("quick", "functional")]}))
        (self.root / "CMakeLists.txt").write_text(f"""
            cmake_minimum_required(VERSION 3.25)
            project(p NONE)
            enable_testing()
            include("{TOOLS.parent}/tests/DeferredBuild.cmake")
            function(suite name target)
              add_test(NAME ${{name}} COMMAND "{sys.executable}" -B ../tools/run_suite.py
                --name=${{name}} --logs=test-logs --exit-code -- ${{ARGN}})
              capstan_await_test_programs(${{name}} $<TARGET_FILE:${{target}}>)
            endfunction()
            suite(early capstan touch started)
            suite(late unit_tests test -e built)""")
        subprocess.run(["cmake", "--preset=p"], cwd=self.root, check=True, capture_output=True)

    def run_tests(self, build_all, *arguments, build_early="true"):
        (self.root / "tools/build.sh").write_text(
            f'cd "{self.root}/build"; if [ "$3" = all ]; then {build_all}; else {build_early}; fi')
        result = subprocess.run([sys.executable, "-B", "tools/run_tests.py", *arguments],
                                cwd=self.root, capture_output=True, text=True)
        return result.returncode, result.stdout.splitlines()[-1]

    def test_only_suites_with_a_test_program_wait_for_the_build(self):
        self.assertEqual(self.run_tests("until [ -e started ]; do sleep 0.1; done; touch built"),
                         (0, "2 passed, 0 failed, 0 skipped"))
        times = (self.root / "build/test-logs/quick.times").read_text().splitlines()
        self.assertCountEqual([line.split()[2] for line in times[1:]], ["early", "late"])

    def test_failed_build_fails_despite_old_programs_and_logs(self):
        self.assertEqual(self.run_tests("touch built")[0], 0)
        self.assertEqual(self.run_tests("false"), (1, "1 passed, 2 failed, 0 skipped"))
        nothing_ran = (1, "0 passed, 1 failed, 0 skipped")
        self.assertEqual(self.run_tests("true", build_early="false"), nothing_ran)
        self.assertEqual(self.run_tests("false", "--", "-R", "early"), nothing_ran)

    def test_the_build_alone_is_no_success(self):
        self.assertEqual(self.run_tests("true", "--", "-R", "build")[0], 1)

    def run_ci(self, *job, failing=None):
        (self.root / "tools/packages.sh").write_text("")
        (self.root / "run").write_text(f'#!/bin/sh\necho "$*"; [ "$*" != "{failing}" ]')
        (self.root / "run").chmod(0o755)
        result = subprocess.run(["bash", self.root / ".ci/run", *job], capture_output=True,
                                text=True)
        return result.returncode, result.stdout.splitlines()

    def test_ci_fails_if_any_step_fails(self):
        steps = ["test", "test remaining", "lint", "test --build-only address-unit",
                 "test address-unit"]
        self.assertEqual(self.run_ci(), (0, steps))
        for failing in steps:
            with self.subTest(failing):
                exit_code, ran = self.run_ci(failing=failing)
                self.assertEqual((exit_code, ran[:3]), (1, steps[:3]))

    def test_the_hosted_jobs_run_every_step_of_ci(self):
        workflow = (TOOLS.parent / ".github/workflows/ci.yml").read_text()
        jobs = re.findall(r"\.ci/run (\w+)", workflow)
        steps = {job: self.run_ci(job)[1] for job in jobs}
        self.assertCountEqual(sum(steps.values(), []),
                              [step for step in self.run_ci()[1] if "--build-only" not in step])
        for job, (step,) in steps.items():
            self.assertEqual(self.run_ci(job, failing=step)[0], 1)
        self.assertEqual(self.run_ci("typo"), (2, []))


if __name__ == "__main__":
    unittest.main()
