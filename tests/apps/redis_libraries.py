"""Runs the programs in tests/apps/redis."""

import contextlib
import os
import signal
import sys

from programs import ROOT, Server, downloaded
from cluster import DEADLINE, assert_equal

INTERPRETERS = {".py": [sys.executable, "-B"], ".cjs": ["node"], ".rb": ["/usr/bin/ruby"],
                ".php": ["php"]}


class Client(Server):
    def __init__(self, name, directory, script, *arguments):
        path = ROOT / "tests/apps/redis" / script
        env = {}
        if path.suffix == ".cjs":
            env["NODE_PATH"] = str(downloaded("redis-apps/node_modules/installed-lock.json").parent)
        super().__init__(name, directory,
                         [*INTERPRETERS[path.suffix], path, *map(str, arguments)], env)

    def __exit__(self, *exception):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)  # includes forked workers
        super().__exit__(*exception)

    def wait_ready(self):
        pass

    def exit_code(self):
        return self._process.poll()

    def finish(self, seconds=DEADLINE):
        """Waits for a successful exit, and returns the lines of the output."""
        assert_equal(self._process.wait(seconds), 0)
        return self.log().splitlines()
