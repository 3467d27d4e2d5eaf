"""Runs tools on the host, and finds the files that `tools/packages.sh machines` writes.

Importing this module also makes the modules of tests/operations importable.
"""

import contextlib
import os
import platform
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/operations/support"))
from cluster import DEADLINE, Refused, Skip  # noqa: E402

SLOW_DEADLINE = 5 * DEADLINE  # for a boot or an installation


def downloaded(name, packages="machines"):
    """Returns the path of build/PACKAGES/NAME, or skips the case."""
    if os.geteuid() != 0 or platform.machine() != "x86_64":
        raise Skip("the suite needs root on x86-64")
    path = ROOT / "build" / packages / name
    if not path.exists():
        raise Skip(f"build/{packages}/{name} is missing; "
                   f"`sh tools/packages.sh {packages}` writes it")
    return path


def run(*command, **keywords):
    """Returns the standard output, or raises Refused."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, errors="replace",
                          timeout=SLOW_DEADLINE, **keywords)
    if done.returncode != 0:
        raise Refused(f"`{' '.join(map(str, command))}` exited with code {done.returncode}: "
                      f"{done.stdout}{done.stderr}")
    return done.stdout.strip()


@contextlib.contextmanager
def scratch_directory():
    with tempfile.TemporaryDirectory(prefix="capstan-test-") as directory:
        yield Path(directory)


def make_file_system(image, contents, size):
    run("mkfs.ext4", "-q", "-b", "4096", "-E", "lazy_itable_init=0", "-d", contents, image, size)


def make_package(program, directory, *cpack_options):
    """Packages the build directory that holds the program. Returns the path of the .deb."""
    run("cpack", "-G", "DEB", "--config", Path(program).with_name("CPackConfig.cmake"),
        "-B", directory, *cpack_options)
    package, = directory.glob("capstan_*.deb")
    return package
