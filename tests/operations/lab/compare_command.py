"""Runs `capstan compare` for the tests."""

import json
import os
import subprocess
import tempfile
from pathlib import Path

from cases import options

EXAMPLES = Path(__file__).resolve().parents[3] / "examples"


def is_running(pid):
    """A zombie does not run. An orphan can stay one in a container."""
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(") ", 1)[1][0] != "Z"
    except OSError:
        return False


class Compare:
    """Runs the command in an empty directory that holds `files`, and keeps its output."""

    def __init__(self, *flags, files=None, env=None, code=0):
        with tempfile.TemporaryDirectory() as directory:
            for name, text in (files or {}).items():
                Path(directory, name).write_text(text)
            done = subprocess.run([options.program, "compare", *flags], cwd=directory, text=True,
                                  env=os.environ | (env or {}), capture_output=True, timeout=600)
            self.text = done.stdout + done.stderr
            assert done.returncode == code, (flags, done.returncode, self.text)
            self.files = {path.name: path.read_text() for path in Path(directory).glob("out/*")}
        self.json = json.loads(self.file(".json")) if self.files else None

    def file(self, suffix):
        (text,) = {text for name, text in self.files.items() if name.endswith(suffix)}
        return text

    def operations(self, deployment):
        return list(map(json.loads, self.file(f".{deployment}.operations.jsonl").splitlines()))

    def row(self, label):
        line = next(line for line in self.text.splitlines() if line.strip().startswith(label))
        return line.strip().removeprefix(label)


class Measure(Compare):
    """As Compare, with a very short search. It is for tests of the measured runs."""

    def __init__(self, *flags, **arguments):
        names = {flag.split("=")[0] for flag in flags}
        if names & {"--workload", "--levels"} and not names & {"--sweep", "--trials"}:
            flags += ("--trials=10",)
        super().__init__(*flags, **arguments)
