"""Runs the programs that `tools/packages.sh apps` downloads.

Importing this module also makes the modules of tests/operations importable.
"""

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path.append(str(ROOT / "tests/operations/support"))
from cluster import DEADLINE, Exited, Refused, Skip  # noqa: E402

# etcd's default timings. Capstan's shorter ones cause extra elections on a loaded machine.
RAFT_TIMINGS = ["--heartbeat-interval=100", "--election-timeout=1000"]


def downloaded(name):
    """Returns the path of build/NAME, or skips the case."""
    path = ROOT / "build" / name
    if not path.exists():
        raise Skip(f"build/{name} is missing; `sh tools/packages.sh apps` downloads it")
    return path


def environment(directory):
    """The caller's proxies and ETCD*, PG* and PATRONI* variables must not reach a program."""
    return {"PATH": os.environ["PATH"], "HOME": str(directory)}


def run(directory, *command, env=None):
    """Returns the standard output, or raises Refused."""
    done = subprocess.run(command, cwd=directory, env=environment(directory) | (env or {}),
                          stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=DEADLINE)
    if done.returncode != 0:
        raise Refused(f"`{' '.join(map(str, command))}` exited with code {done.returncode}: "
                      f"{done.stdout}{done.stderr}")
    return done.stdout


class Server:
    """A context manager that runs a program and attaches the end of its log to an exception."""

    stop_signal = signal.SIGKILL

    def __init__(self, name, directory, command, env=None, setpriv_flags=()):
        self.name, self.directory = name, directory
        self._log_path = directory / f"{name}.log"
        self._command = ["setpriv", *setpriv_flags, f"--pdeathsig={self.stop_signal.name[3:]}",
                         *command]
        self._env = environment(directory) | (env or {})
        self._process = None

    def __enter__(self):
        with open(self._log_path, "wb") as log:
            self._process = subprocess.Popen(
                self._command, cwd=self.directory, env=self._env, stdin=subprocess.DEVNULL,
                stdout=log, stderr=log, start_new_session=True)
        try:
            self.wait_ready()
        except BaseException as error:
            self.__exit__(type(error), error, None)
            raise
        return self

    def __exit__(self, _type, error, _traceback):
        if error:
            lines = [line[:400] for line in self.log().splitlines()[-25:]]
            error.add_note("\n".join([f"---- log of {self.name}", *lines]))
        self._process.send_signal(self.stop_signal)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._process.wait(DEADLINE)
        self._process.kill()
        self._process.wait()

    def wait_ready(self):
        raise NotImplementedError

    def check_running(self):
        if self._process.poll() is not None:
            raise Exited(f"{self.name} exited with code {self._process.returncode}")
        return True

    def log(self):
        return self._log_path.read_text(errors="replace")
