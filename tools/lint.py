"""Runs the linters and type checkers on the given files, or on all files newer than release 0.1.0.

Type checkers ignore tests/. The last line is "N passed, N failed, N skipped".
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from lint_cache import LintCache
from new_files import git, new_files
from suite_result import Counts

ROOT = Path(__file__).resolve().parent.parent
RELEASE = "d47d631"
NPM = "build/lint/node_modules"

LANGUAGES = {".cc": "c++", ".h": "c++", ".sh": "shell", ".py": "python", ".lua": "lua",
             ".js": "javascript", ".mjs": "javascript", ".cjs": "javascript"}
INTERPRETERS = {rb"(ba|da)?sh": "shell", rb"python3?": "python", rb"node": "javascript"}


@dataclass(frozen=True)
class Linter:
    language: str
    command: str
    checks_tests: bool = True
    per_directory: bool = False


LINTERS = [
    # doctest uses __COUNTER__, which Clang reports as an extension.
    Linter("c++", "clang-tidy-22 --quiet -p build-lint --extra-arg=-Wno-c2y-extensions",
           per_directory=True),
    Linter("c++", "clang-format-19 --dry-run --Werror"),
    Linter("lua", "luacheck --quiet --no-color --config tools/lint/luacheckrc"),
    Linter("shell", "shellcheck --external-sources"),
    Linter("python", "/usr/bin/python3 -m flake8 --max-line-length=100"),
    Linter("python", "/usr/bin/python3 -m mypy --strict --scripts-are-modules"
           " --cache-dir=build/lint/mypy", checks_tests=False),
    Linter("javascript", f"{NPM}/.bin/eslint --max-warnings=0 -c tools/lint/eslint.config.cjs"),
    Linter("javascript", f"{NPM}/.bin/tsc --allowJs --checkJs --noEmit --strict --skipLibCheck"
           f" --target es2022 --module preserve --moduleDetection force --types node"
           f" --typeRoots {NPM}/@types --baseUrl {NPM}", checks_tests=False),
]


def language_of(path: Path) -> str | None:
    if path.suffix in LANGUAGES:
        return LANGUAGES[path.suffix]
    with path.open("rb") as file:
        first_line = file.readline(100)
    for interpreter, language in INTERPRETERS.items():
        if re.match(rb"#!.*\b" + interpreter + rb"\b", first_line):
            return language
    return None


def defines_entry_point(path: Path) -> bool:
    pattern = rb"\bint (main|LLVMFuzzerTestOneInput)\("
    return path.is_file() and re.search(pattern, path.read_bytes()) is not None


def tidy_units(files: list[str]) -> list[list[str]]:
    """Returns clang-tidy arguments that check each directory as one translation unit.

    Much of clang-tidy's time goes into library headers, which the files share. A file that
    defines a program's entry point is checked alone, because a unit can hold only one.
    """
    directories: dict[Path, list[str]] = {}
    for file in sorted(files, key=lambda name: name.endswith(".h")):
        unit = Path(file) if defines_entry_point(ROOT / file) else Path(file).parent
        directories.setdefault(unit, []).append(file)
    units = []
    for main, *others in sorted(directories.values(), key=len, reverse=True):
        if main.endswith(".h"):  # a header that is the main file must not be included again
            units += [[header] for header in (main, *others)]
            continue
        pattern = "|".join(re.escape(file) for file in (main, *others))
        units.append([main, f"--header-filter=/({pattern})$",
                      # doctest needs exceptions, but a simulator beside it is built without them.
                      *(["--extra-arg=-fexceptions"] if main.startswith("tests/") else []),
                      "--checks=-bugprone-suspicious-include",  # would report the next line
                      *(f"--extra-arg=-include{ROOT / file}" for file in others)])
    return units


def commands_for(files: list[str]) -> list[list[str]]:
    commands = []
    for linter in LINTERS:
        selected = [file for file in files if language_of(ROOT / file) == linter.language
                    and (linter.checks_tests or not file.startswith("tests/"))]
        batches = tidy_units(selected) if linter.per_directory else [selected]
        commands += [linter.command.split() + batch for batch in batches if batch]
    return commands


def is_about_other_files(output: str, command: list[str]) -> bool:
    """tsc also reports errors in imported files, which may be older than the release."""
    located = re.findall(r"^(\S+)\(\d+,\d+\): error TS", output, re.MULTILINE)
    return 0 < len(located) == output.count("error TS") and not set(located) & set(command)


def open_cache() -> LintCache | None:
    """Without dpkg, a change of the tools or of the system headers would go unnoticed."""
    if not shutil.which("dpkg-query") or not (ROOT / ".git").exists():
        return None
    project = git(ROOT, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    packages = subprocess.check_output(["dpkg-query", "-W", "*clang*", "*-dev"], text=True)
    directory = ROOT / (os.environ.get("CAPSTAN_CACHE") or "build") / "lint-results"
    return LintCache(ROOT, directory, project, packages)


def check(command: list[str], passed: Path | None) -> Counts:
    if passed and passed.exists():
        return Counts(passed=1)
    result = subprocess.run(command, cwd=ROOT, env=os.environ | {"NODE_PATH": str(ROOT / NPM)},
                            text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if result.returncode == 0 or is_about_other_files(result.stdout, command):
        if passed:
            passed.touch()
        return Counts(passed=1)
    print(f"FAILED: {' '.join(command)}\n{result.stdout}", flush=True)
    return Counts(failed=1)


def main() -> int:
    parser = argparse.ArgumentParser(prog="./run lint", description=__doc__)
    parser.add_argument("file", nargs="*", type=Path)
    named = parser.parse_args().file
    for path in named:
        if not path.is_file() or not language_of(path):
            parser.error(f"{path} is not a C++, Lua, shell, Python or JavaScript file")
    try:
        files = [os.path.relpath(path, ROOT) for path in named] or new_files(ROOT, RELEASE)
    except subprocess.CalledProcessError as error:
        parser.error(f"the Git history must reach back to {RELEASE}; in a shallow clone, run"
                     f" `git fetch --unshallow` ({error.stderr.strip()})")

    languages = [language for file in files if (language := language_of(ROOT / file))]
    print(f"checking {len(languages)} files", flush=True)
    configure = ["sh", "tools/build.sh", "lint", "build-lint", "capstan_generated"]
    if "c++" in languages and subprocess.call(configure, cwd=ROOT) != 0:
        return 2
    commands, cache = commands_for(files), open_cache()
    entries = [cache.entry(command) if cache and command[0].startswith("clang-tidy") else None
               for command in commands]
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        total = sum(pool.map(check, commands, entries), Counts())
    print(total)
    return 1 if total.failed else 0


if __name__ == "__main__":
    sys.exit(main())
