"""Finds the notices that a file lacks, without the lists that tools/package_notices.sh reads."""
import re
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# Only the tests use the first two. jemalloc is a shared library whose header no file includes.
NOT_IN_THE_PROGRAM = {"doctest-dev", "libbenchmark-dev", "libjemalloc-dev"}
# The compiler and spdlog bring these, so tools/packages/build.txt does not list them.
INDIRECT = {"libc6-dev", "libgcc-s1", "libfmt-dev"}


def libraries_of_the_build():
    listed = (ROOT / "tools/packages/build.txt").read_text().split()
    libraries = {name for name in listed if name.endswith("-dev") or name.startswith("libjs-")}
    # Boost's packages without a version are empty. Each depends on the one that has the code.
    for name in [name for name in libraries if name.startswith("libboost")]:
        depends = subprocess.check_output(["dpkg-query", "-W", "-f=${Depends}", name], text=True)
        libraries = libraries - {name} | {depends.split()[0]}
    return libraries - NOT_IN_THE_PROGRAM | INDIRECT


def missing(file, packages=()):
    """Returns the libraries of the build, further packages and licences that the file omits."""
    text = file.read_bytes()
    wanted = {name: Path(f"/usr/share/doc/{name}/copyright")
              for name in libraries_of_the_build() | set(packages)}
    wanted |= {licence.name: licence for licence in Path("/usr/share/common-licenses").iterdir()
               if re.search(re.escape(bytes(licence)) + rb"\.?[^\w.-]", text)}
    return sorted(name for name, path in wanted.items() if path.read_bytes() not in text)
