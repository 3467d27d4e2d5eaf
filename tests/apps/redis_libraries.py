"""Runs the programs in tests/apps/redis."""

import contextlib
import os
import signal
import sys

from programs import ROOT, Server, downloaded

INTERPRETERS = {".py": [sys.executable, "-B"], ".cjs": ["node"], ".rb": ["/usr/bin/ruby"]}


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
