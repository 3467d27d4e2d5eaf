"""The two systems of the failover trial. Each has three members and the same methods."""

import contextlib
import shutil
import socket
import subprocess
import tempfile
from pathlib import Path

import redis

from programs import Server
from cluster import DEADLINE, Cluster, wait_until

REDIS_PORT, SENTINEL_PORT = 6379, 26379
REDIS_HOSTS = ["127.0.0.2", "127.0.0.3", "127.0.0.4"]  # clients connect from 127.0.0.1
REDIS_SETTINGS = f"""
port {REDIS_PORT}
save ""
appendonly yes
appendfsync always
min-replicas-to-write 1
min-replicas-max-lag 1
repl-diskless-sync-delay 0
"""
SENTINEL_SETTINGS = f"""
port {SENTINEL_PORT}
sentinel monitor mymaster {REDIS_HOSTS[0]} {REDIS_PORT} 2
sentinel down-after-milliseconds mymaster 500
sentinel failover-timeout mymaster 3000
"""


class Capstan(Cluster):
    def __init__(self, flags=(), **keywords):
        super().__init__("cp", flags=["--redis-redelivery=5s", *flags], **keywords)
        self.sentinels = [node.address for node in self.nodes]

    def primary(self, other_than=None):
        return next((x for x in self.others(other_than) if x.status()["role"] == "leader"), None)

    def crash(self, node):
        node.kill()

    def isolate(self, node):
        self.partition(node)

    def repair(self, node):
        # A follower also serves clients, which would then escape the next fault. Sentinel sends
        # the same command to a replica that it reconfigures.
        for follower in self.others(node, self.primary(other_than=node)):
            follower.redis("CLIENT", "KILL", "TYPE", "normal")
        if node.running:
            self.heal()
        else:
            node.start()

    def healthy(self):
        return all(node.check_running() and node.ready() for node in self.nodes)


def connect(host, port=REDIS_PORT):
    return redis.Redis(host, port, socket_timeout=DEADLINE)


class RedisProcess(Server):
    def __init__(self, name, directory, address):
        super().__init__(name, directory, [directory / name, directory / f"{name}.conf"])
        self.address = address

    def wait_ready(self):
        wait_until(lambda: self.check_running() and connect(*self.address).ping(), self.name)


class RedisWithSentinel(contextlib.ExitStack):
    """Each host runs a server and a sentinel. A fault affects both."""

    sentinels = [f"{host}:{SENTINEL_PORT}" for host in REDIS_HOSTS]

    def __enter__(self):
        assert socket.if_nameindex() == [(1, "lo")], "iptables needs a private network namespace"
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self._processes, self._rules = {}, []
        for host in REDIS_HOSTS:
            self._configure(host)
            self._start(host)
        wait_until(self.healthy, "the replicas and sentinels")
        return self

    def _configure(self, host):
        directory = self.directory / host
        directory.mkdir()
        role = "" if host == REDIS_HOSTS[0] else f"replicaof {REDIS_HOSTS[0]} {REDIS_PORT}\n"
        for name, settings in ("server", REDIS_SETTINGS + role), ("sentinel", SENTINEL_SETTINGS):
            # Debian ships one program, which takes its role from the name of the link.
            (directory / f"redis-{name}").symlink_to(shutil.which("redis-check-rdb"))
            (directory / f"redis-{name}.conf").write_text(
                f"bind {host}\nbind-source-addr {host}\nprotected-mode no{settings}")

    def _start(self, host):
        processes = self._processes[host] = self.enter_context(contextlib.ExitStack())
        for name, port in ("redis-server", REDIS_PORT), ("redis-sentinel", SENTINEL_PORT):
            processes.enter_context(RedisProcess(name, self.directory / host, (host, port)))

    def healthy(self):
        primary = self.primary()
        for host in REDIS_HOSTS:
            sentinel = connect(host, SENTINEL_PORT)
            assert [x["flags"] for x in sentinel.sentinel_sentinels("mymaster")] == ["sentinel"] * 2
            assert [(x["flags"], x["master-host"], x["master-link-status"])
                    for x in sentinel.sentinel_slaves("mymaster")] == [("slave", primary, "ok")] * 2
        return connect(primary).info("replication").get("min_slaves_good_slaves") == 2

    def primary(self, other_than=None):
        named = {connect(host, SENTINEL_PORT).sentinel_master("mymaster")["ip"]
                 for host in REDIS_HOSTS if host != other_than}
        return named.pop() if len(named) == 1 and other_than not in named else None

    def crash(self, host):
        self._processes.pop(host).close()

    def isolate(self, host):
        peers = ",".join(peer for peer in REDIS_HOSTS if peer != host)
        self._rules = [["-s", host, "-d", peers], ["-s", peers, "-d", host]]
        self._iptables("--append")

    def _iptables(self, action):
        for rule in self._rules:
            subprocess.run(["/usr/sbin/iptables", action, "INPUT", *rule, "-j", "DROP"], check=True)

    def repair(self, host):
        if host in self._processes:
            self._iptables("--delete")
        else:
            self._start(host)
