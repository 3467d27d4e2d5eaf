"""Shifts the wall clock of one node, also while it runs. The monotonic clocks are unaffected."""

import os
import shutil
import struct
import subprocess

from cluster import Skip

_SOURCE = r"""
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const volatile long long* offset;

__attribute__((constructor)) static void map_offset() {
  const int file = open(getenv("WALL_CLOCK_OFFSET_FILE"), O_RDONLY);
  offset = static_cast<long long*>(mmap(nullptr, 8, PROT_READ, MAP_SHARED, file, 0));
  close(file);
}

extern "C" int clock_gettime(clockid_t clock, timespec* time) noexcept {
  const long result = syscall(SYS_clock_gettime, clock, time);
  if (result == 0 && clock == CLOCK_REALTIME && offset != nullptr) time->tv_sec += *offset;
  return static_cast<int>(result);
}
"""


class WallClock:
    """Takes effect at the node's next start."""

    def __init__(self, node):
        compiler = shutil.which(os.environ.get("CXX", "c++"))
        if not compiler:
            raise Skip("shifting the clock requires a C++ compiler")
        library = node.cluster.directory / f"{node}-clock.so"
        subprocess.run([compiler, "-shared", "-fPIC", "-xc++", "-", "-o", library],
                       input=_SOURCE, text=True, check=True)
        self._file = node.cluster.directory / f"{node}-clock"
        self._file.write_bytes(bytes(8))
        node.env |= {
            "LD_PRELOAD": str(library), "WALL_CLOCK_OFFSET_FILE": str(self._file),
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}

    def set_error(self, seconds):
        with open(self._file, "r+b") as file:
            file.write(struct.pack("q", seconds))
