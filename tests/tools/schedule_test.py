"""Every suite belongs to a scheduled job that can finish in its time."""

import json
import re
import subprocess
import sys
import tempfile
import unittest
from collections import Counter
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tools"))
from shards import Shard, list_suites  # noqa: E402

BUILD_MINUTES = 90  # for the packages, the builds and the earlier releases
SANITIZER_SLOWDOWN = 2
PRESETS = {preset["name"]: preset
           for preset in json.loads((ROOT / "CMakePresets.json").read_text())["testPresets"]}


def workflow(name):
    return yaml.safe_load((ROOT / f".github/workflows/{name}.yml").read_text())


def matches(suite, condition):
    return (re.search(condition.get("name", ""), suite.name)
            and any(re.search(condition.get("label", ""), label) for label in suite.labels))


class ScheduleTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        scratch = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.suites = {}
        for build in ("release", "address", "thread"):
            subprocess.run(["cmake", "--preset", build, "-B", scratch / build], cwd=ROOT,
                           check=True, stdout=subprocess.DEVNULL)
            cls.suites[build] = list_suites(scratch / build)
        cls.jobs = [arguments for name in ("daily", "weekly") for arguments in
                    workflow(name)["jobs"]["test"]["strategy"]["matrix"]["arguments"]]

    def suites_of(self, job):
        tiers, _, shard = job.partition(" --shard=")
        for tier in tiers.split():
            build, rule = PRESETS[tier]["configurePreset"], PRESETS[tier].get("filter", {})
            selected = [suite for suite in self.suites[build]
                        if matches(suite, rule.get("include", {}))
                        and not ("exclude" in rule and matches(suite, rule["exclude"]))]
            yield from ((build, suite) for suite in Shard.parse(shard or "1/1").select(selected))

    def test_each_suite_is_scheduled_once(self):
        scheduled = Counter(suite for job in self.jobs for suite in self.suites_of(job))
        counts = {(build, suite.name): scheduled[build, suite]
                  for build, suites in self.suites.items() for suite in suites}
        self.assertEqual({name: count for name, count in counts.items() if count != 1}, {})

    def test_each_job_fits_even_if_its_suites_run_one_at_a_time(self):
        limit = workflow("tier")["jobs"]["tier"]["timeout-minutes"]
        for job in self.jobs:
            seconds = sum(suite.seconds * (1 if build == "release" else SANITIZER_SLOWDOWN)
                          for build, suite in self.suites_of(job))
            with self.subTest(job):
                self.assertGreater(seconds, 0)
                self.assertLessEqual(BUILD_MINUTES + seconds / 60, limit)


if __name__ == "__main__":
    unittest.main()
