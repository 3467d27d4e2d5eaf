"""Power loss for one node, with the library of the soak test (tests/soak/lossy_disk.h)."""

import os
import shutil
import struct
import subprocess
from pathlib import Path

from cluster import Skip

ROOT = Path(__file__).resolve().parents[3]
SECTOR = 512
RECORD = struct.Struct("IIQQQ")  # JournalRecord
CONTROL = struct.Struct("IIq")  # DiskControl
SYNCED = 2


class LossyDisk:
    """Takes effect at the node's next start."""

    def __init__(self, node):
        compiler = shutil.which(os.environ.get("CXX", "c++"))
        if not compiler:
            raise Skip("a power loss requires a C++ compiler")
        library, self._journal, self._control = (
            node.cluster.directory / f"{node}-disk.{suffix}" for suffix in ("so", "log", "control"))
        subprocess.run([compiler, "-std=c++20", "-shared", "-fPIC", f"-I{ROOT}",
                        ROOT / "tests/soak/lossy_disk.cc", "-o", library], check=True)
        self._node = node
        self._control.write_bytes(bytes(CONTROL.size))
        self._journal.write_bytes(b"")
        node.env |= {
            "LD_PRELOAD": str(library), "LOSSY_ROOT": str(node.data),
            "LOSSY_JOURNAL": str(self._journal), "LOSSY_CONTROL": str(self._control),
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}

    def hold_syncs(self, held=True):
        with open(self._control, "r+b") as control:
            control.write(CONTROL.pack(0, held, 0))

    def _unsynced(self):
        """Returns (inode, offset, earlier contents) for each write that is not durable."""
        journal, position, writes = self._journal.read_bytes(), 0, {}
        while position + RECORD.size <= len(journal):
            kind, _, inode, offset, size = RECORD.unpack_from(journal, position)
            end = position + RECORD.size + size
            if kind == SYNCED:
                writes = {at: x for at, x in writes.items() if x[0] != inode or at >= offset}
            elif end <= len(journal):
                writes[position] = inode, offset, journal[end - size:end]
            position = end
        return writes.values()

    def lose_power(self, random):
        """Kills the node. Each unsynced sector gets any of the states that it has had since it was
        durable. Returns the files that have changed."""
        self._node.kill()
        files = {path.stat().st_ino: path for path in self._node.data.rglob("*") if path.is_file()}
        states, changed = {}, set()
        for inode, offset, before in self._unsynced():
            for at in range(0, len(before), SECTOR):
                states.setdefault((inode, offset + at), []).append(before[at:at + SECTOR])
        for (inode, offset), earlier in states.items():
            state = random.choice([None, *earlier])
            if state is not None and inode in files:
                with open(files[inode], "r+b") as file:
                    current = os.pread(file.fileno(), SECTOR, offset)
                    os.pwrite(file.fileno(), state[:len(current)], offset)
                if not state.startswith(current):
                    changed.add(files[inode])
        self._journal.write_bytes(b"")
        self.hold_syncs(False)
        return changed
