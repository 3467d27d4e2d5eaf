"""The relocatable archive runs as an unprivileged user, in roots without Capstan's libraries.

The suite links the objects of PROGRAM, which must be in its build directory, into a plain archive.
CAPSTAN_TEST_ARCHIVE names a finished archive to test instead.
"""

import atexit
import contextlib
import functools
import os
import shutil
import sys
import tarfile
import tempfile
from pathlib import Path

from host import ROOT, run, scratch_directory
from cluster import (DEFAULT_AP, DEFAULT_CP, NEWEST_VERSION, Cluster, Skip, assert_equal, case,
                     eventually_equal, main, options)
from model import Model
from roots import unpacked

sys.path.append(str(ROOT / "tests/deploy"))
import notices  # noqa: E402

ROOTS = ["debian12", "debian13", "glibc2.34"]
NOBODY = 65534
PREFIX = "/tmp/any place"
CXX_RUNTIME = {"libstdc++.so.6", "libgcc_s.so.1"}


@functools.cache
def archive():
    if finished := os.environ.get("CAPSTAN_TEST_ARCHIVE"):
        return Path(finished).resolve()
    if not (ROOT / "build/cxx-runtime").exists():
        raise Skip("build/cxx-runtime is missing; `sh tools/packages.sh archive` writes it")
    if "VERSION_CODENAME=bookworm" not in Path("/etc/os-release").read_text():
        raise Skip("the archive must be built on Debian 12")
    build, output = Path(options.program).parent, tempfile.mkdtemp(prefix="capstan-test-")
    atexit.register(shutil.rmtree, output)
    run("flock", build / "build.lock", "cmake", "--build", build, "--target", "capstan_portable")
    return Path(run(sys.executable, "-B", ROOT / "tools/package_archive.py",
                    build / "capstan_portable", f"--output={output}"))


def extract(directory):
    directory.mkdir()
    run("tar", "--extract", "--file", archive(), "--strip-components=1", "--directory", directory)
    return directory


@contextlib.contextmanager
def installed(name):
    """Yields a root with the archive in PREFIX, and a symbolic link /tmp/capstan to its program."""
    with unpacked(name) as root:
        extract(root.path / PREFIX.lstrip("/"))
        (root.path / "tmp/capstan").symlink_to(f"{PREFIX}/bin/capstan")
        yield root


@case
def has_one_directory_that_everyone_can_read():
    with tarfile.open(archive()) as tar:
        members = tar.getmembers()
    assert_equal({member.name.split("/")[0] for member in members},
                 {archive().name.removesuffix(".tar.gz")})
    assert_equal({(member.uid, member.gid, member.mode) for member in members},
                 {(0, 0, 0o644), (0, 0, 0o755)})


@case
def has_the_notices_of_its_code_and_its_libraries():
    with scratch_directory() as directory:
        tree = extract(directory / "tree")
        carried = {library.name for library in (tree / "lib/capstan").iterdir()}
        assert carried > CXX_RUNTIME, carried
        owners = run("dpkg-query", "--search", *(f"*/lib/*-linux-gnu/{name}"
                                                 for name in carried - CXX_RUNTIME))
        file = tree / "share/doc/capstan/THIRD-PARTY-NOTICES"
        packages = [line.split(":")[0] for line in owners.splitlines()]
        assert_equal(notices.missing(file, packages), [])
        assert b"from the conda-forge packages libstdcxx and libgcc" in file.read_bytes()
        assert_equal(file.with_name("LICENSE").read_text(), (ROOT / "LICENSE").read_text())


@case(ROOTS)
def compares_the_modes(name):
    with installed(name) as root:
        def compare(*flags):
            return run(*root.command("/tmp/capstan", "compare", "--quick", "--out=/tmp/out", *flags,
                                     user=NOBODY), env={"PATH": os.environ["PATH"]})

        checks = [line.split() for line in compare().splitlines()]
        assert ["linearizable", "yes", "-"] in checks, checks
        assert ["replicas", "converged", "yes", "yes"] in checks, checks
        # The program finds this example relative to its own path.
        assert "no lost item" in compare("--workload=cart", "--net=virtual")
        assert_equal({path.stat().st_uid for path in (root.path / "tmp/out").iterdir()}, {NOBODY})


def check_process(node, root):
    process = Path(f"/proc/{node.process.pid}")
    assert f"Uid:\t{NOBODY}\t{NOBODY}\t" in (process / "status").read_text()
    assert (process / "root").samefile(root.path)
    assert f"{PREFIX}/lib/capstan/libstdc++.so.6" in (process / "maps").read_text()


@case(ROOTS, [DEFAULT_CP, DEFAULT_AP])
def serves_on_three_nodes(name, placement):
    with installed(name) as root, Cluster.of(placement, start=False) as cluster:
        os.chown(cluster.directory, NOBODY, NOBODY)
        launcher = root.write_launcher(root.path.with_name("capstan"), "/tmp/capstan", user=NOBODY,
                                       shared=cluster.directory)
        for node in cluster.nodes:
            node.program = str(launcher)
        cluster.bootstrap()
        n1, n2, n3 = cluster.nodes
        for node in cluster.nodes:
            check_process(node, root)
        model = Model(NEWEST_VERSION)
        model.populate(cluster)
        cluster.restart()
        model.verify(cluster)
        n1.cli("put", "greeting", "hello")
        eventually_equal(lambda: n3.cli("get", "greeting").stdout, "hello\n")
        assert_equal(n2.redis("EVAL", "return cjson.encode({bit.bor(1, 2), 0.5})", 0), "[3,0.5]")


if __name__ == "__main__":
    main()
