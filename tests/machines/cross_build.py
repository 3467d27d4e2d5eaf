"""Builds programs for arm64 with the libraries that `tools/packages.sh arm64` unpacks."""

import functools
import platform
import shutil
import subprocess

from host import ROOT
from cluster import Skip

DIRECTORY = ROOT / "build/arm64"


@functools.cache
def _build_succeeds(target):
    return subprocess.call(["sh", ROOT / "tools/build.sh", "arm64", DIRECTORY, target]) == 0


def build(target):
    if platform.machine() != "x86_64":
        raise Skip("the suite needs x86-64")
    if not (all(map(shutil.which, ["aarch64-linux-gnu-g++", "qemu-aarch64"]))
            and (ROOT / "build/arm64-root").exists()):
        raise Skip("the arm64 toolchain is missing; `sh tools/packages.sh arm64` provides it")
    assert _build_succeeds(target), f"the build of {target} failed"


def emulated_program():
    """Returns the path of a script that runs the arm64 server under qemu-user."""
    build("capstan")
    return str(DIRECTORY / "capstan-emulated")
