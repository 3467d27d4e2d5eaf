"""buildah builds deploy/Dockerfile, and the image's default command serves in both modes.

The base image is a minimal root of the installed Debian release, so no registry is needed. The
build uses the Debian mirror. It does not compile: its `./run package` supplies the package of
PROGRAM, which must be in its build directory.
"""

import contextlib
import ctypes
import json
import os
import re
import shutil
import signal
import subprocess
from pathlib import Path

from host import ROOT, downloaded, make_package, run, scratch_directory
from cluster import (DEADLINE, DEFAULT_AP, DEFAULT_CP, NEWEST_VERSION, assert_equal, case, main,
                     options)
from guest import ExternalCluster
from model import Model

IMAGE = "capstan:local"
USER = 10001
CLONE_NEWNET = 0x40000000
CURL_CANNOT_CONNECT = 7
RUN_STUB = """#!/bin/sh -ex
test "$*" = package
test ! -e deploy/node.key
mkdir build
mv capstan_*.deb build
"""


def build_image(buildah, context):
    base_name, = set(re.findall(r"^FROM (\S+)", (ROOT / "deploy/Dockerfile").read_text(), re.M))
    base = run(*buildah, "from", "scratch")
    run(*buildah, "add", base, downloaded("base.tar"), "/")
    run(*buildah, "commit", "--rm", "--format=docker", base, f"docker.io/library/{base_name}")

    make_package(options.program, context)
    shutil.copytree(ROOT / "deploy", context / "deploy")
    (context / "deploy/node.key").touch()  # the ignore file must exclude it
    (context / "run").write_text(RUN_STUB)
    (context / "run").chmod(0o755)
    run(*buildah, "build", "--isolation=chroot", "--format=docker", "--pull-never",
        "--file=deploy/Dockerfile", f"--tag={IMAGE}", ".", cwd=context)
    return json.loads(run(*buildah, "inspect", "--type=image", IMAGE))["Docker"]["config"]


def enter_private_network():
    """Under chroot isolation, a container listens on the network of its caller."""
    assert_equal(ctypes.CDLL(None).unshare(CLONE_NEWNET), 0)
    run("ip", "link", "set", "lo", "up")


def last_descendant(process_id):
    children = subprocess.run(["pgrep", "-P", str(process_id)], capture_output=True).stdout.split()
    return last_descendant(int(children[0])) if children else process_id


@contextlib.contextmanager
def serving(command, cluster):
    """Runs the server during the block. It must then exit with code 0 on SIGTERM."""
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as process:
        try:
            cluster.wait_ready()
            server = last_descendant(process.pid)
            assert f"Uid:\t{USER}\t" in Path(f"/proc/{server}/status").read_text()
            yield
            os.kill(server, signal.SIGTERM)
            assert_equal(process.wait(DEADLINE), 0)
        finally:
            if process.poll() is None:
                os.kill(last_descendant(process.pid), signal.SIGKILL)


def check_containers(buildah, config, cluster):
    """One container writes to a volume, and another must find the data there."""
    node, = cluster.nodes
    node.port = 2379
    assert f"{node.port}/tcp" in config["ExposedPorts"]
    volume, = config["Volumes"]
    first, second = (run(*buildah, "from", "--pull-never", IMAGE) for _ in range(2))
    # Docker gives a new volume the owner and the contents of the image's directory.
    run("cp", "-a", run(*buildah, "mount", first) + volume, node.data)
    in_container = [*buildah, "run", "--isolation=chroot", f"--volume={node.data}:{volume}",
                    f"--env=CAPSTAN_MODE={cluster.mode}", "--"]
    serve = config["Entrypoint"] + config["Cmd"]
    health_check = [*in_container, first, *config["Healthcheck"]["Test"][1:]]

    model = Model(NEWEST_VERSION)
    with serving([*in_container, first, *serve], cluster):
        run(*health_check)
        model.populate(cluster)
    stopped = subprocess.run(health_check, capture_output=True, text=True, timeout=DEADLINE)
    assert stopped.returncode != 0 and f"curl: ({CURL_CANNOT_CONNECT})" in stopped.stderr, stopped
    with serving([*in_container, second, *serve], cluster):
        model.verify(cluster)
    run(*buildah, "rm", first, second)


@case
def image_builds_and_serves():
    downloaded("base.tar")
    with scratch_directory() as directory:
        buildah = ["buildah", "--storage-driver=vfs", f"--root={directory}/storage",
                   f"--runroot={directory}/state"]
        config = build_image(buildah, directory / "context")
        enter_private_network()
        for placement in DEFAULT_CP, DEFAULT_AP:
            with ExternalCluster.of(placement, size=1) as cluster:
                check_containers(buildah, config, cluster)


if __name__ == "__main__":
    main()
