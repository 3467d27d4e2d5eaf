"""The daily simulation draws new seeds, and never reports a failed batch as passed."""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

TOOL = Path(__file__).resolve().parents[2] / "tools/fresh_seeds.py"
SUMMARY = "echo 'ap: 50 schedules, 1.0 simulated hours, 9 events, {} red'"


class FreshSeedsTest(unittest.TestCase):
    def run_with(self, script, minutes="1e-9"):
        simulator = Path(self.enterContext(tempfile.TemporaryDirectory())) / "sim"
        simulator.write_text(f'#!/bin/sh\necho "$2" >>"$0.seeds"\n{script}\n')
        simulator.chmod(0o755)
        done = subprocess.run([sys.executable, "-B", TOOL, simulator, "ap", f"--minutes={minutes}"],
                              capture_output=True, text=True)
        seeds = [int(flag.removeprefix("--seed="))
                 for flag in simulator.with_suffix(".seeds").read_text().split()]
        return done.returncode, done.stdout.splitlines()[-1], seeds

    def test_batches_continue_from_a_new_seed(self):
        exit_code, counts, seeds = self.run_with(SUMMARY.format(0), minutes="0.01")
        self.assertEqual((exit_code, counts), (0, f"{50 * len(seeds)} passed, 0 failed"))
        self.assertEqual(seeds, list(range(seeds[0], seeds[-1] + 1, 50)))
        self.assertNotIn(self.run_with(SUMMARY.format(0))[2][0], seeds)

    def test_a_red_schedule_or_a_crash_fails(self):
        for script, counts in [(SUMMARY.format(2) + "; exit 1", "48 passed, 2 failed"),
                               ("kill -9 $$", "49 passed, 1 failed"),
                               ("true", "49 passed, 1 failed")]:
            self.assertEqual(self.run_with(script)[:2], (1, counts))


if __name__ == "__main__":
    unittest.main()
