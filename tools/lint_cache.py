"""Remembers the clang-tidy commands that have passed.

A result is reused only while the command, its files, every project file that they include, the
checks, the build scripts, the schemas and the installed packages are unchanged. A failure is never
stored. The include search ignores conditions, so it can find too many files but not too few.
Checkouts in different directories share their results.
"""

import hashlib
import re
from collections.abc import Iterable
from pathlib import Path

INCLUDE = re.compile(r'^\s*#\s*include\s*["<]([^">]+)[">]', re.MULTILINE)
# These files select the checks and the compiler flags, or are the sources of generated headers.
SETTINGS = re.compile(r"(\.clang-tidy|CMakeLists\.txt|CMakePresets\.json|^cmake/.*|\.proto|\.capnp"
                      r"|script_runtime\.lua)$")


class LintCache:
    def __init__(self, root: Path, directory: Path, project: Iterable[str], packages: str) -> None:
        """`project` lists the files below `root`. `packages` has the versions of the tools."""
        self.root = root
        self.directory = directory
        self.files: dict[Path, tuple[str, list[Path]]] = {}
        settings = [root / name for name in project if SETTINGS.search(name)]
        self.environment = self.digest(packages, settings)

    def entry(self, command: list[str]) -> Path:
        """Returns a file that the caller creates when the command passes. Call it before."""
        named = [word.removeprefix("--extra-arg=-include") for word in command]
        sources = [self.root / word for word in named if word.endswith((".cc", ".h"))]
        self.directory.mkdir(parents=True, exist_ok=True)
        return self.directory / self.digest(repr([self.environment, command]), sources)

    def digest(self, text: str, sources: list[Path]) -> str:
        found: dict[Path, str] = {}
        pending = [path for path in sources if path.is_file()]
        while pending:
            path = pending.pop()
            if path not in found:
                found[path], included = self.read(path)
                pending += included
        inputs = repr([text, sorted(found.items())]).replace(f"{self.root}/", "")
        return hashlib.sha256(inputs.encode()).hexdigest()

    def read(self, path: Path) -> tuple[str, list[Path]]:
        if path not in self.files:
            content = path.read_bytes()
            candidates = [base / name for name in INCLUDE.findall(content.decode(errors="replace"))
                          for base in (self.root, path.parent)]
            self.files[path] = (hashlib.sha256(content).hexdigest(),
                                [file.resolve() for file in candidates if file.is_file()])
        return self.files[path]
