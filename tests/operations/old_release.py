"""Provides the executable of release 0.1.0."""

import os
import subprocess
from pathlib import Path

from cases import Skip

COMMIT = "d47d631"
ROOT = Path(__file__).resolve().parents[2]


def program():
    """Returns $CAPSTAN_OLD_PROGRAM, or builds the release from the git history into build/."""
    if given := os.environ.get("CAPSTAN_OLD_PROGRAM"):
        return os.path.abspath(given)
    source = ROOT / "build" / f"release-{COMMIT}"
    build = source / "build"
    if not (build / "capstan").exists():
        archive = subprocess.run(["git", "-C", ROOT, "archive", COMMIT], capture_output=True)
        if archive.returncode != 0:
            raise Skip(f"the git history lacks {COMMIT}; set CAPSTAN_OLD_PROGRAM")
        source.mkdir(parents=True, exist_ok=True)
        subprocess.run(["tar", "-xC", source], input=archive.stdout, check=True)
        subprocess.run(["cmake", "-S", source, "-B", build, "-G", "Ninja", "-DCAPSTAN_TESTS=OFF",
                        "-DCMAKE_UNITY_BUILD=ON"], check=True)
        subprocess.run(["nice", "cmake", "--build", build, "--target", "capstan",
                        "--parallel", str(len(os.sched_getaffinity(0)))], check=True)
    return str(build / "capstan")
