"""ccache shares small and large object files between machines through its Redis storage."""

import hashlib
import shutil
from collections import Counter

from programs import run
from applications import compared_with_redis
from cluster import HOST, Skip, assert_equal, main

LARGE_BYTES = 3_000_000
MISS = {"cache_miss": 1}
HIT = {"direct_cache_hit": 1, "remote_storage_hit": 1}


class Project:
    def __init__(self, store):
        if not shutil.which("ccache") or not shutil.which("gcc"):
            raise Skip("ccache or gcc is not installed")
        self.store, self.directory = store, store.directory

    def write(self, name, size=100):
        # Random bytes keep their size when ccache compresses the object file.
        data = hashlib.shake_128(name.encode()).digest(size)
        text = data.translate(bytes.maketrans(b'\0\n\r"\\?', b"012345"))
        (self.directory / f"{name}.c").write_bytes(b'const char data[] = "%b";\n' % text)

    def compile(self, name, node, expected):
        """Compiles on a machine with an empty local cache, and returns the object's digest."""
        cache, output = self.directory / "cache", self.directory / f"{name}.o"
        shutil.rmtree(cache, ignore_errors=True)
        output.unlink(missing_ok=True)
        env = {"CCACHE_DIR": str(cache), "CCACHE_CONFIGPATH": str(cache / "ccache.conf"),
               "CCACHE_SLOPPINESS": "include_file_ctime,include_file_mtime",
               "CCACHE_REMOTE_STORAGE":
                   f"redis://{HOST}:{self.store.ports[node]}|connect-timeout=10000"}
        run(self.directory, "ccache", "gcc", "-c", f"{name}.c", "-o", output.name, env=env)
        lines = run(self.directory, "ccache", "--print-stats", env=env).splitlines()
        counts = Counter({name: int(count) for name, count in map(str.split, lines)})
        names = [*MISS, *HIT, "remote_storage_error", "remote_storage_timeout"]
        assert_equal({x: counts[x] for x in names if counts[x]}, expected)
        return hashlib.sha256(output.read_bytes()).hexdigest()


@compared_with_redis()
def shared_cache(store):
    project, results = Project(store), {}
    for name, size in ("small", 100), ("large", LARGE_BYTES):
        project.write(name, size)
        results[name] = project.compile(name, 0, MISS)
        store.replicate()
        for node in range(3):
            assert_equal(project.compile(name, node, HIT), results[name])
    largest = max(len(call.value) for call in store.succeeded("GET", "ccache:"))
    assert largest > 2.5 * 2**20, f"the largest value has only {largest} bytes"
    return results | {"keys": len(store.client(2).keys("ccache:*"))}


@compared_with_redis(["ap"])
def partition(store):
    project = Project(store)
    for name in "before", "side0", "side1":
        project.write(name)
    results = {"before": project.compile("before", 0, MISS)}
    with store.partition():
        for node in 0, 1:
            name = f"side{node}"
            assert_equal(project.compile("before", node, HIT), results["before"])
            results[name] = project.compile(name, node, MISS)
            assert_equal(project.compile(name, node, HIT), results[name])
    for node in 0, 1:
        assert_equal({name: project.compile(name, node, HIT) for name in results}, results)
    return results


main()
