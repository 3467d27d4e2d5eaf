"""Builds the C++ unit tests for arm64, and runs them under qemu-user.

A case covers one directory of tests/. The output of each suite is in build/arm64/test-logs/.
"""

import os
import subprocess

from cross_build import DIRECTORY, build
from cluster import Skip, case, main


@case("core crdt datatypes engine cp ap net node cli lab laws model tidy".split())
def unit_suites_pass(directory):
    build("capstan")  # some suites start it
    build(f"{directory}_tests")
    done = subprocess.run(
        ["ctest", "--test-dir", DIRECTORY, "-L", "^unit$", "-R", f"^{directory}/",
         "--no-tests=error", "--output-on-failure"], capture_output=True, errors="replace",
        env=os.environ | {"CAPSTAN_DEFERRED_BUILD": ""})
    assert done.returncode == 0, done.stdout + done.stderr
    if skipped := [x.split()[2] for x in done.stdout.splitlines() if x.endswith("(Skipped)")]:
        raise Skip(f"checks were skipped in {', '.join(skipped)}")


if __name__ == "__main__":
    main()
