"""Limits the memory of a server, including its page cache, in a child of this process's cgroup."""

import contextlib
import os
import sys
from collections.abc import Iterator
from pathlib import Path

MOUNT = Path("/sys/fs/cgroup")


def create(limit: int, undo: contextlib.ExitStack) -> Path:
    lines = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    paths = {name: path.lstrip("/") for _, names, path in lines for name in names.split(",")}
    is_v1 = "memory" in paths
    own = MOUNT / "memory" / paths["memory"] if is_v1 else MOUNT / paths.get("", "")

    def child(name: str) -> Path:
        path = own / f"capstan-{name}-{os.getpid()}"
        path.mkdir()
        undo.callback(path.rmdir)
        return path

    controllers = own / "cgroup.subtree_control"
    if not is_v1 and "memory" not in controllers.read_text().split():
        # Version 2 enables a controller only for the children of a cgroup without processes.
        (child("client") / "cgroup.procs").write_text(str(os.getpid()))
        undo.callback((own / "cgroup.procs").write_text, str(os.getpid()))
        controllers.write_text("+memory")
        undo.callback(controllers.write_text, "-memory")
    group = child("server")
    (group / ("memory.limit_in_bytes" if is_v1 else "memory.max")).write_text(str(limit))
    swap = group / ("memory.swappiness" if is_v1 else "memory.swap.max")
    if swap.exists():
        swap.write_text("0")
    return group


@contextlib.contextmanager
def limited_launcher(limit: int) -> Iterator[list[str]]:
    """Yields a command prefix that applies a limit in bytes. The command must end in the block."""
    with contextlib.ExitStack() as undo:
        try:
            group = create(limit, undo)
        except OSError as error:
            sys.exit(f"cannot create a memory cgroup: {error}\nCgroup v1 needs root. With v2, "
                     "run this command under `systemd-run --user --scope -p Delegate=yes`.")
        yield ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(group / "cgroup.procs")]
