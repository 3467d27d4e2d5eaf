"""Writes the relocatable archive, and prints its path.

The archive holds the files of `cmake --install`, the program, and every shared library that the
program loads except those of glibc. No archive is written if it would need another library or a
newer glibc than 2.34.
"""

import argparse
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
GLIBC_MAX = (2, 34)
GLIBC_LIBRARY = re.compile(r"(ld-linux[\w-]*|lib(c|dl|m|pthread|rt))\.so\.\d+")
LIBRARIES = "lib/capstan"  # cmake/Packaging.cmake gives the program this search path
NOTICES = "share/doc/capstan/THIRD-PARTY-NOTICES"


class PackagingError(Exception):
    """The text says why the archive cannot be written."""


def run(*command: str | Path) -> str:
    """Returns the standard output. The caller's settings for the dynamic linker do not apply."""
    environment = {name: value for name, value in os.environ.items()
                   if not name.startswith("LD_") and name != "DESTDIR"}
    done = subprocess.run(command, env=environment | {"LC_ALL": "C"}, capture_output=True,
                          encoding="utf-8", errors="surrogateescape")
    if done.returncode != 0:
        raise PackagingError(f"`{' '.join(map(str, command))}` exited with code {done.returncode}:"
                             f"\n{done.stderr or done.stdout}")
    return done.stdout


def loaded_libraries(program: Path) -> dict[str, Path | None]:
    """Maps the name of each library outside glibc to the file that the dynamic linker finds."""
    libraries: dict[str, Path | None] = {}
    # A library that is needed by its path has no "NAME =>".
    for name, path in re.findall(r"^\t(?:(\S+) => )?(not found|/.*(?= \(0x))",
                                 run("ldd", program), re.MULTILINE):
        if not GLIBC_LIBRARY.fullmatch(Path(name or path).name):
            libraries[name or path] = None if path == "not found" else Path(path).resolve()
    return libraries


def newer_glibc_needs(file: Path) -> list[str]:
    """Describes each symbol version that the file needs and that glibc 2.34 lacks."""
    needs = run("readelf", "--wide", "--version-info", file).partition("Version needs section")[2]
    symbols = run("readelf", "--wide", "--dyn-syms", file)
    problems = []
    for version in sorted(set(re.findall(r"Name: GLIBC_(\S+)", needs))):
        # Versions without a number are GLIBC_PRIVATE and features such as GLIBC_ABI_DT_RELR.
        if version[0].isdigit() and tuple(map(int, version.split("."))) <= GLIBC_MAX:
            continue
        names = re.findall(rf"(\S+)@GLIBC_{re.escape(version)} ", symbols)
        problems.append(f"{file.name} needs GLIBC_{version}"
                        + (f" for {', '.join(names)}" if names else ""))
    return problems


def portability_problems(tree: Path) -> list[str]:
    """Returns the reasons why the tree's program would not start with only glibc 2.34."""
    program, directory = tree / "bin/capstan", (tree / LIBRARIES).resolve()
    problems = [f"{name} is needed, but is not loaded from {LIBRARIES}"
                for name, path in loaded_libraries(program).items()
                if path is None or path.parent != directory]
    for file in program, *sorted(directory.iterdir()):
        problems += newer_glibc_needs(file)
    return problems + re.findall(r"undefined symbol: [^\t\n]+|version `.*' not found",
                                 run("ldd", "-r", program))


def add_program(tree: Path, program: Path, runtime: Path) -> list[Path]:
    """Adds the program and its libraries to the tree. Returns the originals of the libraries.

    A library in the directory `runtime` replaces the system's library of the same name.
    """
    (tree / "bin").mkdir(parents=True, exist_ok=True)
    (tree / LIBRARIES).mkdir(parents=True)
    run("strip", "-o", tree / "bin/capstan", program)
    originals = []
    for name, path in loaded_libraries(program).items():
        if path and "/" not in name:
            originals.append(runtime / name if (runtime / name).exists() else path)
            run("strip", "--strip-unneeded", "-o", tree / LIBRARIES / name, originals[-1])
    if problems := portability_problems(tree):
        raise PackagingError("\n  ".join([
            "the archive may need only glibc 2.34, so build it on Debian 12 and check its"
            " libraries:", *problems]))
    return originals


def write_archive(program: Path, runtime: Path, output: Path) -> Path:
    if not runtime.is_dir():
        raise PackagingError(f"{runtime} is missing; `sh tools/packages.sh archive` writes it")
    version = run(program, "version").split()[1]
    name = f"capstan-{version}-linux-{platform.machine()}"
    output.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=output) as scratch:
        tree, partial = Path(scratch, name), Path(scratch, "partial")
        # Naming the default component preserves the install_manifest.txt of a real installation.
        run("cmake", "--install", program.parent, "--prefix", tree, "--component", "Unspecified")
        libraries = add_program(tree, program, runtime)
        notices = run("sh", ROOT / "tools/package_notices.sh", program, *libraries)
        (tree / NOTICES).write_text(notices, encoding="utf-8", errors="surrogateescape")
        shutil.copy(ROOT / "CHANGELOG.md", (tree / NOTICES).parent)
        run("tar", "--create", "--gzip", "--file", partial, "--sort=name", "--owner=0", "--group=0",
            "--numeric-owner", "--mode=u=rwX,go=rX,a-s", "--directory", scratch, name)
        return partial.replace(output / f"{name}.tar.gz")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", type=Path,
                        help="capstan_portable or capstan_packaged_portable in its build directory")
    parser.add_argument("--output", type=Path, metavar="DIRECTORY",
                        help="default: the build directory")
    options = parser.parse_args()
    program = options.program.resolve()
    if not program.is_file():
        parser.error(f"{program} does not exist; `./run archive` builds it")
    try:
        print(write_archive(program, ROOT / "build/cxx-runtime",
                            (options.output or program.parent).resolve()))
    except PackagingError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
