"""Describes the earlier releases and provides their executables."""

import contextlib
import fcntl
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from cases import Skip

ROOT = Path(__file__).resolve().parents[3]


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
V0_3 = Release("0.3.0", "09cdeff8", 3, "CAPSTAN_OLD_PROGRAM_0_3_0")
V0_4 = Release("0.4.0", "8f894673", 4, "CAPSTAN_OLD_PROGRAM_0_4_0")
RELEASES = [V0_1, V0_2, V0_3, V0_4]  # tests/Suites.cmake lists the names too


def since(first):
    """The given release and all later ones."""
    return RELEASES[RELEASES.index(first):]


def hold(cluster_version):
    """The flags that keep a node at a cluster version."""
    return [f"--max-cluster-version={cluster_version}"]


def release_of(node):
    """The release that a node runs, or None for a later version."""
    status = node.status()
    name = status["version"]
    if name == V0_1.name and "cluster_version" in status:  # 0.2.0 prints 0.1.0
        return V0_2
    return next((release for release in RELEASES if release.name == name), None)


@contextlib.contextmanager
def _locked(step):
    """Suites and their cases run in parallel, and share the directory of a release."""
    (ROOT / "build").mkdir(exist_ok=True)
    with open(ROOT / "build" / f"release-{step}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


@_locked("source")
def source(release):
    """Returns a directory with the release's source, extracted from git."""
    directory = ROOT / "build" / f"release-{release.commit}"
    if not (directory / "CMakeLists.txt").exists():
        archive = subprocess.run(["git", "-C", ROOT, "archive", release.commit],
                                 capture_output=True)
        if archive.returncode != 0:
            raise Skip(f"the git history lacks {release.commit}")
        directory.mkdir(parents=True, exist_ok=True)
        subprocess.run(["tar", "-xC", directory], input=archive.stdout, check=True)
    return directory


@_locked("build")
def build(release, directory, executable, *options):
    """Builds one executable of a release. Returns its path."""
    tree = source(release) / directory
    if not (tree / "build.ninja").exists():
        subprocess.run(["cmake", "-S", tree.parent, "-B", tree, "-G", "Ninja",
                        "-DCMAKE_UNITY_BUILD=ON", *options], check=True)
    subprocess.run(["nice", "cmake", "--build", tree, "--target", Path(executable).name,
                    "--parallel", str(len(os.sched_getaffinity(0)))], check=True)
    return str(tree / executable)


def program(release=V0_1):
    """Returns the executable that the release's variable names, or builds it from git."""
    if given := os.environ.get(release.variable):
        return os.path.abspath(given)
    built = source(release) / "build" / "capstan"
    return str(built) if built.exists() else build(release, "build", "capstan",
                                                   "-DCAPSTAN_TESTS=OFF")
