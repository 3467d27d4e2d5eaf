"""Patroni keeps its PostgreSQL primary while each member of a CP cluster is isolated in turn."""

import json
import os
import pwd
import shutil
import signal
import sys
import tempfile
import time
from pathlib import Path

from programs import RAFT_TIMINGS, Server, downloaded, run
from cluster import (DEADLINE, HOST, Cluster, assert_equal, case, eventually_equal, free_port, main,
                     wait_until)

# Patroni gives each member a third of retry_timeout, and demotes the primary after all of it.
TIMINGS = {"ttl": 20, "loop_wait": 1, "retry_timeout": 9}
ISOLATION_SECONDS = TIMINGS["ttl"] + 2  # an unrenewed leader lease expires within this time


class Installation:
    """Patroni and PostgreSQL in a directory of the user who runs them.

    PostgreSQL refuses to run as root, so root runs it as `nobody`. That user gets a copy of the
    programs, because it may be unable to read the checkout.
    """

    def __init__(self, directory):
        self.directory = directory
        self.usr = downloaded("patroni") / "usr"
        self.setpriv_flags = []
        if os.geteuid() == 0:
            user = pwd.getpwnam("nobody")
            self.usr = shutil.copytree(self.usr, directory / "usr", symlinks=True)
            run(directory, "chown", "-hR", f"{user.pw_uid}:{user.pw_gid}", directory)
            self.setpriv_flags = [f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}",
                                  "--clear-groups"]
        self.postgres_bin, = self.usr.glob("lib/postgresql/*/bin")
        self.env = {"PYTHONPATH": str(self.usr / "lib/python3/dist-packages"),
                    "LD_LIBRARY_PATH": ":".join(map(str, self.usr.glob("lib/*-linux-*")))}


class Patroni(Server):
    stop_signal = signal.SIGTERM  # Patroni then stops its PostgreSQL server

    def __init__(self, name, installation, cluster):
        self.installation, self.port = installation, free_port()
        directory = installation.directory
        database, rest_api = f"{HOST}:{self.port}", f"{HOST}:{self.port + 1}"
        settings = directory / f"{name}.yml"
        settings.write_text(json.dumps({
            "scope": "test", "name": name,
            "etcd3": {"hosts": [node.address for node in cluster.nodes]},
            "restapi": {"listen": rest_api, "connect_address": rest_api},
            "watchdog": {"mode": "off"},
            "bootstrap": {"dcs": TIMINGS, "initdb": ["no-sync", {"auth": "trust"}]},
            "postgresql": {
                "listen": database, "connect_address": database,
                "data_dir": str(directory / name), "bin_dir": str(installation.postgres_bin),
                "pgpass": str(directory / f"{name}.pgpass"),
                "authentication": {"superuser": {"username": "postgres"},
                                   "replication": {"username": "replicator"}},
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                "parameters": {"unix_socket_directories": "", "fsync": "off", "jit": "off"}}}))
        settings.chmod(0o644)
        super().__init__(name, directory,
                         [sys.executable, "-B", installation.usr / "bin/patroni", settings],
                         installation.env, installation.setpriv_flags)

    def wait_ready(self):
        wait_until(lambda: self.check_running() and "no action. I am" in self.log(),
                   f"{self.name} to take its role", 3 * DEADLINE)

    def sql(self, statement):
        return run(self.directory, self.installation.postgres_bin / "psql", "-XAtq", "-h", HOST,
                   "-p", str(self.port), "-U", "postgres", "-c", statement,
                   env=self.installation.env).strip()


def leader_key(node):
    """A key that expires and is created again has a new creation revision."""
    etcdctl = downloaded("etcd35") / "usr/bin/etcdctl"
    reply = run(node.cluster.directory, etcdctl, f"--endpoints={node.address}", "get",
                "/service/test/leader", "--write-out=json")
    return [(key["value"], key["create_revision"], key["lease"])
            for key in json.loads(reply).get("kvs", [])]


def write_for(seconds, primary):
    """Returns the number of inserted rows. A demoted server refuses the insert."""
    rows, end = 0, time.monotonic() + seconds
    while time.monotonic() < end:
        primary.sql("INSERT INTO beats VALUES (now())")
        rows += 1
        time.sleep(0.5)
    return rows


@case
def primary_survives_the_isolation_of_each_member():
    with tempfile.TemporaryDirectory(prefix="capstan-patroni-") as directory:
        installation = Installation(Path(directory))
        with (Cluster("cp", flags=RAFT_TIMINGS) as cluster,
              Patroni("pg1", installation, cluster) as primary,
              Patroni("pg2", installation, cluster) as replica):
            primary.sql("CREATE TABLE beats (at timestamptz)")
            started = primary.sql("SELECT pg_postmaster_start_time()")
            leader = leader_key(cluster.leader())
            assert leader, "Patroni has no leader key"
            log_start, rows = len(primary.log()), 0

            for node in cluster.nodes:
                print(f"isolating {node} ({node.status()['role']})", flush=True)
                cluster.partition(node)
                rows += write_for(ISOLATION_SECONDS, primary)
                assert not node.ready(), f"{node} still has a quorum"
                cluster.heal()
                cluster.wait_ready()
                assert_equal(leader_key(node), leader)

            log = primary.log()[log_start:]
            assert "demot" not in log.lower(), "Patroni began a demotion"
            assert "Selected new etcd server" in log, "Patroni never left an isolated member"
            assert_equal(primary.sql("SELECT pg_postmaster_start_time()"), started)
            assert_equal(replica.sql("SELECT pg_is_in_recovery()"), "t")
            eventually_equal(lambda: replica.sql("SELECT count(*) FROM beats"), str(rows))
            print(f"{rows} inserts succeeded and reached the replica")


main()
