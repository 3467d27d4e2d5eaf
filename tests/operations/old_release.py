"""Describes the earlier releases and provides their executables."""

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from cases import Skip

ROOT = Path(__file__).resolve().parents[2]


@dataclass(frozen=True)
class Release:
    name: str
    commit: str
    cluster_version: int  # the newest that it supports
    variable: str  # the environment variable that may name its executable

    def __str__(self):
        return self.name


V0_1 = Release("0.1.0", "d47d631", 1, "CAPSTAN_OLD_PROGRAM")
V0_2 = Release("0.2.0", "116ede5a", 2, "CAPSTAN_OLD_PROGRAM_0_2_0")
RELEASES = [V0_1, V0_2]


def release_of(node):
    """The release that a node runs, or None for a later version."""
    status = node.status()
    name = status["version"]
    if name == V0_1.name and "cluster_version" in status:  # 0.2.0 prints 0.1.0
        return V0_2
    return next((release for release in RELEASES if release.name == name), None)


def program(release=V0_1):
    """Returns the executable that the release's variable names, or builds it from git."""
    if given := os.environ.get(release.variable):
        return os.path.abspath(given)
    source = ROOT / "build" / f"release-{release.commit}"
    build = source / "build"
    if not (build / "capstan").exists():
        archive = subprocess.run(["git", "-C", ROOT, "archive", release.commit],
                                 capture_output=True)
        if archive.returncode != 0:
            raise Skip(f"the git history lacks {release.commit}; set {release.variable}")
        source.mkdir(parents=True, exist_ok=True)
        subprocess.run(["tar", "-xC", source], input=archive.stdout, check=True)
        subprocess.run(["cmake", "-S", source, "-B", build, "-G", "Ninja", "-DCAPSTAN_TESTS=OFF",
                        "-DCMAKE_UNITY_BUILD=ON"], check=True)
        subprocess.run(["nice", "cmake", "--build", build, "--target", "capstan",
                        "--parallel", str(len(os.sched_getaffinity(0)))], check=True)
    return str(build / "capstan")
