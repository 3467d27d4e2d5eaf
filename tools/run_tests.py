"""Builds and runs test tiers. The last line is "N passed, N failed, N skipped".

tiers:
  fast         the unit tests and simulations that take a few seconds each
  quick        unit tests, short simulations and a sample of the process suites (the default)
  remaining    the other process suites
  functional   quick and remaining; large loops and matrices are sampled
  long         long simulations, and the sampled suites in full
  bugs         mutants, which directed scenarios must detect
  fresh        an hour of simulations from a new seed in each mode, or CAPSTAN_FRESH_MINUTES
  address-unit unit tests and a short simulation under ASan and UBSan
  address      address-unit, the slowest unit suites, and tests of instrumented nodes
  thread       multithreaded code under ThreadSanitizer
  fuzz         fuzzers for the decoders
  deploy       validation of deploy/ with docker-compose and kube-apiserver
  apps         kube-apiserver, Patroni, Redis libraries and applications; needs micromamba
  apps-large   Redis libraries with large payloads, bulk calls and backlogs
  machines     power loss, systemd and arm64 in qemu, and the image under buildah; needs root
  soak         two hours of load, faults and maintenance in each mode
  release      functional, long and bugs
  all          everything except fresh, apps, apps-large, machines and soak

Arguments after -- go to CTest, for example: ./run test -- -R '^cp/'
Without a tier, they select from all functional suites.
"""

import argparse
import os
import re
import shlex
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

from shards import Shard, list_suites
from suite_result import SKIP_EXIT_CODE, Counts, cpu_seconds, last_counts, skip_reasons

ROOT = Path(__file__).resolve().parent.parent


@dataclass(frozen=True)
class Build:
    preset: str
    directory: str
    targets: str

    def command(self) -> list[str]:
        return ["sh", str(ROOT / "tools/build.sh"), self.preset, self.directory,
                *self.targets.split()]


def optimised(targets: str) -> Build:
    return Build(os.environ.get("CAPSTAN_PRESET", "release"), "build", targets)


def address(targets: str) -> Build:
    return Build("address", "build-asan", targets)


UNIT_PROGRAMS = ("core_tests crdt_tests datatypes_tests engine_tests cp_tests ap_tests net_tests"
                 " sim_tests")
DRIVERS = optimised("capstan app_tests lab_tests")

# Each key is a test preset in CMakePresets.json. Its tests are in the last build of its list.
TIERS = {
    "fast": [optimised("all")],
    "quick": [optimised("all")],
    "remaining": [optimised("all")],
    "functional": [optimised("all")],
    "long": [optimised("all")],
    "bugs": [optimised("planted_tests")],
    "fresh": [optimised("sim")],
    "deploy": [optimised("capstan")],
    "apps": [optimised("capstan")],
    "apps-large": [optimised("capstan")],
    "machines": [optimised("capstan")],
    "soak": [optimised("capstan")],
    "address-unit": [address(UNIT_PROGRAMS)],
    "address-integration": [DRIVERS, address(f"capstan {UNIT_PROGRAMS}")],
    "thread": [DRIVERS, Build("thread", "build-tsan", "capstan core_tests net_tests")],
    "fuzz": [address("fuzzers")],
}
# These targets suffice to start a whole tier. tests/DeferredBuild.cmake builds the others.
EARLY_BUILDS = dict.fromkeys(["quick", "remaining", "functional"], optimised("capstan lossy_disk"))
GROUPS = {
    "release": ["functional", "long", "bugs"],
    "address": ["address-unit", "address-integration"],
    "all": [tier for tier in TIERS if tier not in
            ("fast", "quick", "remaining", "fresh", "apps", "apps-large", "machines", "soak")],
}


def add_up(report: Path, logs: Path) -> tuple[Counts, list[str]]:
    """Returns the total of a CTest run, and one line for each failed or skipped suite.

    Also writes the CPU and wall time of each suite to a .times file beside the report.
    """
    total = Counts()
    notes = []
    not_run = []
    costs = []
    for suite in ElementTree.parse(report).iter("testcase"):
        name = suite.attrib["name"]
        if name == "build":
            if suite.get("status") != "run":
                total.failed += 1
                notes.append("FAILED   the build of the test programs")
            continue
        skipped = suite.find(f"skipped[@message='SKIP_RETURN_CODE={SKIP_EXIT_CODE}']") is not None
        if suite.get("status") not in ("run", "fail") and not skipped:
            not_run.append(name)  # its log may be from an earlier run
            continue
        log = logs / f"{name}.log"
        output = log.read_text(errors="replace") if log.exists() else ""
        counts = last_counts(output) or Counts()
        if suite.get("status") == "fail" or counts == Counts():
            counts.failed = max(counts.failed, 1)  # a suite that timed out has counted nothing
            notes.append(f"FAILED   {name}: see {log}")
        notes += [f"skipped  {name}: {reason}" for reason in skip_reasons(output)]
        total += counts
        costs.append((cpu_seconds(output), float(suite.attrib["time"]), name))
    if not_run:
        total.failed += len(not_run)
        notes.append(f"FAILED   {len(not_run)} of the suites did not run, such as {not_run[0]}")
    report.with_suffix(".times").write_text("  CPU s  wall s  suite\n" + "".join(
        f"{cpu:7.1f} {wall:7.1f}  {name}\n" for cpu, wall, name in sorted(costs, reverse=True)))
    return total, notes


def run_tier(tier: str, ctest_arguments: list[str],
             shard: Shard | None) -> tuple[Counts, list[str]]:
    packages = tier.removesuffix("-large")
    has_packages = (ROOT / f"tools/packages/{packages}.txt").exists()
    if has_packages and subprocess.call(["sh", "tools/packages.sh", packages], cwd=ROOT) != 0:
        return Counts(failed=1), [f"FAILED   the installation of tools/packages/{packages}.txt"]
    builds, deferred = TIERS[tier], ""
    if tier in EARLY_BUILDS and not ctest_arguments:
        deferred = " && ".join(shlex.join(build.command()) for build in builds)
        builds = [EARLY_BUILDS[tier]]
    for build in builds:
        if subprocess.call(build.command(), cwd=ROOT) != 0:
            return Counts(failed=1), [f"FAILED   the build in {build.directory}/"]
    if shard is not None:
        suites = shard.select(list_suites(ROOT, "--preset", tier, *ctest_arguments))
        names = "|".join(re.escape(suite.name) for suite in suites)
        ctest_arguments = [*ctest_arguments, "-R", f"^({names})$"]
    logs = ROOT / TIERS[tier][-1].directory / "test-logs"
    logs.mkdir(exist_ok=True)
    report = logs / f"{tier}.xml"
    report.unlink(missing_ok=True)
    exit_code = subprocess.call(
        ["ctest", "--preset", tier, "--output-junit", str(report), *ctest_arguments], cwd=ROOT,
        env=os.environ | {"CAPSTAN_DEFERRED_BUILD": deferred})
    counts, notes = add_up(report, logs) if report.exists() else (Counts(), [])
    if exit_code != 0 and not counts.failed:
        return counts + Counts(failed=1), [*notes, f"FAILED   ctest exited with code {exit_code}"]
    if counts == Counts():
        return Counts(failed=1), ["FAILED   no suite ran"]
    return counts, notes


def main() -> int:
    parser = argparse.ArgumentParser(prog="./run test", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tier", nargs="*", default=["functional" if "--" in sys.argv else "quick"])
    parser.add_argument("--build-only", action="store_true", help="build the tiers and run nothing")
    parser.add_argument("--shard", type=Shard.parse, metavar="I/N",
                        help="run part I of N parts of similar duration")
    split = [*sys.argv, "--"].index("--")
    options = parser.parse_args(sys.argv[1:split])
    names = options.tier
    for name in names:
        if name not in TIERS and name not in GROUPS:
            parser.error(f'unknown tier "{name}"; use one of: {", ".join([*TIERS, *GROUPS])}')

    tiers = dict.fromkeys(tier for name in names for tier in GROUPS.get(name, [name]))
    if options.build_only:
        return int(any(subprocess.call(build.command(), cwd=ROOT)
                       for tier in tiers for build in TIERS[tier]))

    total = Counts()
    summary = []
    for tier in tiers:
        started = time.monotonic()
        counts, notes = run_tier(tier, sys.argv[split + 1:], options.shard)
        summary.append(f"tier {tier} ({time.monotonic() - started:.0f} s): {counts}")
        summary += [f"  {note}" for note in notes]
        total += counts
    print("", *summary, total, sep="\n")
    return 1 if total.failed else 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
