"""An ext4 disk whose writes qemu records, and the images that a power loss could leave of it.

The driver blklogwrites appends each completed write and flush to a log, in the format of Linux's
dm-log-writes. The length of the log is the clock of a test, and is called the position.
"""

import os
import struct
from dataclasses import dataclass

from host import make_file_system, run

BLOCK = 4096  # the disk writes this much atomically
ENTRY = struct.Struct("<QQQ")  # first block, number of blocks, flags
FLUSH = 1


@dataclass(frozen=True)
class CrashPoint:
    """The moment before a flush completes, or the end of the log."""

    position: int
    unflushed: list  # (block number, contents) for the writes since the previous flush

    def touches(self, blocks):
        return any(number in blocks for number, _ in self.unflushed)


class Image:
    """A disk after a power loss and the replay of its journal."""

    def __init__(self, path, dropped=frozenset()):
        self.path, self.dropped = path, dropped
        run("e2fsck", "-y", "-E", "journal_only", path)

    def extract(self, directory):
        run("debugfs", "-R", f'rdump / "{directory}"', self.path)

    def blocks_of(self, files):
        return {int(number) for file in files
                for number in run("debugfs", "-R", f"blocks /{file}", self.path).split()}


def _write(path, blocks):
    with open(path, "r+b") as file:
        for number, contents in blocks:
            os.pwrite(file.fileno(), contents, number * BLOCK)


class LoggedDisk:
    def __init__(self, directory, contents):
        self._initial, self._live, self._log, self._flushed, self._crashed = (
            directory / name for name in ("initial", "live", "log", "flushed", "crashed"))
        make_file_system(self._initial, contents, "1G")
        run("cp", self._initial, self._live)
        self._log.touch()

    def qemu_arguments(self):
        """The guest sees /dev/vda, which has a volatile write cache."""
        files = "".join(f",{role}.driver=file,{role}.cache.no-flush=on,{role}.filename={path}"
                        for role, path in (("file", self._live), ("log", self._log)))
        return ["-blockdev", f"driver=blklogwrites,node-name=data,log-sector-size={BLOCK}{files}",
                "-device", "virtio-blk-pci,drive=data,write-cache=on,discard=off,write-zeroes=off,"
                f"logical_block_size={BLOCK},physical_block_size={BLOCK}"]

    def position(self):
        return self._log.stat().st_size

    def crash_points(self):
        log = memoryview(self._log.read_bytes())
        points, unflushed, position = [], [], BLOCK  # the first block is a header
        while position + BLOCK <= len(log):
            first, count, flags = ENTRY.unpack_from(log, position)
            end = position + (1 + count) * BLOCK
            if end > len(log) or not (count or flags):  # qemu has not finished the entry
                break
            assert flags in (0, FLUSH), f"the log entry at {position} has the flags {flags}"
            if flags == FLUSH:
                points.append(CrashPoint(position, unflushed))
                unflushed = []
            unflushed += enumerate((log[x:x + BLOCK] for x in range(position + BLOCK, end, BLOCK)),
                                   first)
            position = end
        return [*points, CrashPoint(len(log), unflushed)]

    def current_image(self):
        """Has every write of the log so far. It replaces the previous image."""
        run("cp", "--remove-destination", self._initial, self._crashed)
        _write(self._crashed, (x for point in self.crash_points() for x in point.unflushed))
        return Image(self._crashed)

    def crash_images(self, points, positions, random):
        """Yields (point, image) for each of the positions. An image replaces the previous one."""
        run("cp", self._initial, self._flushed)
        for point in points:
            if point.position in positions:
                count = len(point.unflushed)
                lost = random.choice([min(count, 1), (count + 1) // 2, count])
                dropped = set(random.sample(range(count), lost))
                run("cp", "--remove-destination", self._flushed, self._crashed)
                _write(self._crashed,
                       (x for index, x in enumerate(point.unflushed) if index not in dropped))
                yield point, Image(self._crashed, {point.unflushed[x][0] for x in dropped})
            _write(self._flushed, point.unflushed)
