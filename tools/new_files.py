"""Finds the files that were created after a commit. A moved file is not new."""

import subprocess
from collections.abc import Iterator
from pathlib import Path


def git(repository: Path, *arguments: str) -> list[str]:
    """Returns the NUL-separated fields that a git command prints."""
    output = subprocess.run(["git", *arguments], cwd=repository, check=True, text=True,
                            capture_output=True).stdout
    return [field.strip("\n") for field in output.split("\0") if field.strip("\n")]


def follow(paths: set[str], changes: Iterator[str]) -> None:
    """Applies the renames and deletions of `git --name-status` to a set of paths."""
    for status in changes:
        source = next(changes)
        targets = [next(changes)] if status.startswith("R") else []
        if source in paths:
            paths.remove(source)
            paths.update(targets)


def new_files(repository: Path, base: str) -> list[str]:
    """Includes uncommitted files. An uncommitted move is recognised once it is staged."""
    old = set(git(repository, "ls-tree", "-rz", "--name-only", base))
    # Each commit is followed separately, so later edits cannot hide a move.
    moves = ["-z", "--name-status", "--find-renames", "-l0", "--diff-filter=RD"]
    follow(old, iter(git(repository, "log", "--reverse", "--topo-order", "--format=", *moves,
                         f"{base}..HEAD")))
    follow(old, iter(git(repository, "diff", *moves, "HEAD")))
    present = git(repository, "ls-files", "-z", "--cached", "--others", "--exclude-standard")
    return sorted(path for path in set(present) - old if (repository / path).is_file())
