"""The lab keeps starting its own program after a rebuild or an upgrade has replaced the file."""

import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from cluster import DEADLINE, assert_equal, case, main, options, wait_until


def servers_of(parent):
    found = subprocess.run(["pgrep", "-P", str(parent.pid), "-f", " serve "], capture_output=True)
    return {int(pid) for pid in found.stdout.split()}


@case()
def demo_restarts_nodes_and_runs_commands():
    with tempfile.TemporaryDirectory() as directory:
        program = Path(shutil.copy(options.program, directory))
        with subprocess.Popen([program, "demo", "--load=0"], stdin=subprocess.PIPE, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as demo:
            print("put key value", file=demo.stdin, flush=True)
            next(line for line in demo.stdout if "ok n" in line)
            program.unlink()
            program.write_text("not a program")
            before = servers_of(demo)
            os.kill(max(before), signal.SIGKILL)
            wait_until(lambda: servers_of(demo) - before, "the node to restart")
            output = demo.communicate("help put\n", DEADLINE)[0]
            assert "capstan put" in output, output
            assert_equal(demo.returncode, 0)


main()
