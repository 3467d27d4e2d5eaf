"""Gives a node a file system of its own, which a test can fill."""

import contextlib
import errno
import subprocess
from pathlib import Path

from cluster import Skip, assert_equal

MIB = 1 << 20
VOLUME_BYTES = 96 * MIB


@contextlib.contextmanager
def small_volume(node):
    """Puts the node on a tmpfs in a private mount namespace, and yields a path to its root."""
    node.data.mkdir()
    script = f'mount -t tmpfs -o size={VOLUME_BYTES} tmpfs "$0" && echo mounted && exec cat'
    with subprocess.Popen(["unshare", "--map-root-user", "--mount", "sh", "-c", script, node.data],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        if not holder.stdout.readline():
            raise Skip("mount namespaces are unavailable")
        node.prefix = ["nsenter", f"--target={holder.pid}", "--user", "--mount",
                       "--preserve-credentials", "setpriv", "--pdeathsig=KILL"]
        yield Path(f"/proc/{holder.pid}/root{node.data}")


def fill(volume, leave=0):
    with open(volume / "filler", "ab", buffering=0) as file:
        try:
            while True:
                file.write(bytes(MIB))
        except OSError as error:
            assert_equal(error.errno, errno.ENOSPC)
        file.truncate(file.tell() - leave)
