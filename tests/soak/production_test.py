"""A secure cluster under application loads keeps every acknowledged write and shows no trend.

The first half of the run has an upgrade from the latest release, kills, partitions, a slow link,
replaced disks, restored backups, new keyspaces and mode switches. The second half measures memory,
descriptors, disk use and latency without a restart.
"""

import argparse
import collections
import os
import signal
import subprocess
import sys
import time
import traceback
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "operations/support"))

import old_release  # noqa: E402
from cluster import MODES, Skip, options  # noqa: E402
from deployment import SETTINGS, Deployment  # noqa: E402
from hosts import Network  # noqa: E402
from phases import Soak  # noqa: E402


class Report(collections.Counter):
    def check(self, name, passed, text):
        self["passed" if passed else "failed"] += 1
        now = time.strftime("%H:%M:%S", time.gmtime())  # as in the server logs
        print(f"{'ok' if passed else 'FAIL':4} {now} {name}: {text}", flush=True)

    def skip(self, reason):
        self["skipped"] += 1
        print(f"skipped: {reason}", flush=True)


def parse_options():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=os.path.abspath, help="the capstan executable")
    parser.add_argument("mode", choices=MODES)
    parser.add_argument("--minutes", type=float, default=120,
                        help="duration; each fault occurs at least once (default: 120)")
    parser.add_argument("--seed", type=int, default=1,
                        help="selects the faults and requests, but not their timing (default: 1)")
    parser.add_argument("--rate", type=int, default=20,
                        help="requests per second of each load (default: 20)")
    parser.add_argument("--keep", action="store_true", help="keep the logs, data and samples")
    parser.parse_args(namespace=options)
    if options.minutes <= 0 or options.rate <= 0:
        parser.error("--minutes and --rate must be positive")


def enter_user_namespace():
    """Restarts the test as the root of a user namespace, which Host.enter_network() needs."""
    unshare = ["unshare", "--map-root-user"]
    if subprocess.run([*unshare, "true"], check=False).returncode != 0:
        raise Skip("separate hosts need root or user namespaces")
    os.execvp(unshare[0], [*unshare, sys.executable, "-B", *sys.argv])


def run(report):
    if os.getuid() != 0:
        enter_user_namespace()
    old_program = old_release.program(old_release.RELEASES[-1])
    with Network(options.mode, SETTINGS) as network:
        site = Deployment(network, old_program)
        print(f"{options.mode}, seed {options.seed}, from release "
              f"{site.status(site.hosts[0])['version']}, in {network.directory}", flush=True)
        soak = Soak(site, report, options.seed, options.rate)
        soak.run(options.minutes * 60)
        print("total: " + ", ".join(f"{count} {what}" for what, count in soak.totals.items()))


def main():
    parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # lets the hosts clean up
    report = Report()
    try:
        run(report)
    except Skip as reason:
        report.skip(reason)
    except Exception:
        report.check("run", False, traceback.format_exc())
    print(f"{report['passed']} passed, {report['failed']} failed, {report['skipped']} skipped")
    sys.exit(1 if report["failed"] else 0)


if __name__ == "__main__":
    main()
