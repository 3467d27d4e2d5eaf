"""A cluster in two sites, with a router between them whose link has a capacity and a delay.

    test ── near site ── router ── far site ── test

Each of the four is a network namespace, and none has a route to the outside. Clients reach both
sites directly, so only peer traffic passes the router. Its queues are those of `tc tbf`.
"""

import contextlib
import ctypes
import itertools
import json
import os
import random
import subprocess
import sys
import time
from pathlib import Path

from cluster import Cluster, Node, Skip, wait_until

PATH = os.environ["PATH"] + ":/usr/sbin:/sbin"
VALUE_BYTES = 1000
_subnets = itertools.count()
_isolation_error = "call isolate() first"


def isolate():
    """Moves this process to its own network, in which it is root. Call it before any thread."""
    global _isolation_error
    new_user, new_network = 0x10000000, 0x40000000
    uid, gid = os.getuid(), os.getgid()
    if ctypes.CDLL(None, use_errno=True).unshare(new_network | (new_user if uid else 0)) != 0:
        _isolation_error = os.strerror(ctypes.get_errno())
        return
    if uid:
        settings = {"setgroups": "deny", "uid_map": f"0 {uid} 1", "gid_map": f"0 {gid} 1"}
        for file, text in settings.items():
            Path("/proc/self", file).write_text(text)
    _sh("ip link set lo up")
    _isolation_error = None


def _sh(script, prefix=()):
    return subprocess.run([*prefix, "sh", "-ec", script], env={"PATH": PATH}, check=True,
                          stdout=subprocess.PIPE, text=True).stdout


class _Namespace:
    def __init__(self):
        self._holder = subprocess.Popen(["unshare", "--net", "sh", "-c", "echo ready; cat"],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._holder.stdout.readline()
        self.pid = self._holder.pid
        self.enter = ["nsenter", f"--net=/proc/{self.pid}/ns/net"]

    def sh(self, script):
        return _sh(script, self.enter)

    def close(self):
        self._holder.communicate()


class Link:
    """A context manager for the namespaces. `megabits` applies to each direction."""

    def __init__(self, megabits, round_trip=0):
        self.megabits, self.round_trip = megabits, round_trip
        self._number = next(_subnets) % 256
        self.addresses = {"near": f"10.{self._number}.1.1", "far": f"10.{self._number}.2.1"}
        self.sites = {}

    def __enter__(self):
        if _isolation_error:
            raise Skip(f"two sites need network namespaces: {_isolation_error}")
        with contextlib.ExitStack() as cleanup:
            self._router = cleanup.enter_context(contextlib.closing(_Namespace()))
            for index, name in enumerate(self.addresses):
                self.sites[name] = cleanup.enter_context(contextlib.closing(_Namespace()))
                self._connect(name, index)
            if self.round_trip:
                script = Path(__file__).resolve().parents[1] / "support/slow_link.py"
                forwarder = subprocess.Popen(
                    ["setpriv", "--pdeathsig=KILL", *self._router.enter, sys.executable, "-B",
                     script, "near", "far", str(self.round_trip / 2), "--foreground"])
                cleanup.enter_context(forwarder)
                cleanup.callback(forwarder.kill)
            else:
                self._router.sh("ip link add name bridge0 up type bridge; "
                                "ip link set near master bridge0; ip link set far master bridge0")
            self.heal()
            self._cleanup = cleanup.pop_all()
        return self

    def __exit__(self, *_):
        self._cleanup.close()

    def _connect(self, name, index):
        site, own = self.sites[name], self.addresses[name]
        other = list(self.addresses.values())[1 - index]
        client, device = f"10.{self._number}.0.{index + 1}", f"{name}{self._number}"
        self._router.sh(f"ip link add name {name} up type veth peer name wan "
                        f"address 02:00:00:00:00:0{index + 1} netns {site.pid}")
        _sh(f"ip link add name {device} up type veth peer name clients netns {site.pid}; "
            f"ip address add {client} peer {own} dev {device}")
        site.sh(f"ip link set lo up; ip link set wan up; ip link set clients up; "
                f"ip address add {own} peer {client} dev clients; "
                f"ip route add {other} dev wan src {own}; "
                f"ip neighbour replace {other} lladdr 02:00:00:00:00:0{2 - index} dev wan")

    def _set_queues(self, queue):
        self._router.sh("".join(f"tc qdisc replace dev {x} root {queue};" for x in self.sites))

    def partition(self):
        self._set_queues("pfifo limit 0")

    def heal(self):
        self._set_queues(f"tbf rate {self.megabits}mbit burst 32kb latency 50ms")

    def bytes_to_far_site(self):
        """Since the last heal, with packet headers."""
        return json.loads(self._router.sh("tc -s -j qdisc show dev far"))[0]["bytes"]

    def seconds_for(self, size):
        return size * 8 / (self.megabits * 1e6)


class TwoSites(Cluster):
    """The first `near` nodes are in the near site. All others, also later ones, are in the far."""

    def __init__(self, link, placement, near=2, far=1, zones=False, **keywords):
        self.link, self.placement, self._near, self._zones = link, placement, near, zones
        self._written = 0
        super().__init__(placement.cluster_mode, [placement], size=near + far, **keywords)

    def make_node(self, index):
        node, site = Node(self, f"n{index + 1}"), "near" if index < self._near else "far"
        node.host, node.prefix = self.link.addresses[site], self.link.sites[site].enter
        if self._zones:
            node.flags.append(f"--zone={site}")
        return node

    @property
    def near(self):
        return self.nodes[:self._near]

    @property
    def far(self):
        return self.nodes[self._near:]

    def bootstrap(self):
        super().bootstrap()
        if "cp" in (self.mode, self.placement.mode):
            self.lead_in_near_site()

    def lead_in_near_site(self):
        first = self.near[0]
        log = self.placement if self.placement.mode == "cp" else None
        request = {"epoch": self.epoch(log)} if log else {}

        def leads():
            leader = self.leader(log)
            if leader is not first:
                leader.api("move_leader", target=first.status()["id"], **request)
            return leader is first
        wait_until(leads, "a leader in the near site")

    def wait_for_zones(self):
        """The nodes announce their zones only after they have agreed on the cluster version."""
        expected = ["near"] * len(self.near) + ["far"] * len(self.far)
        for node in self.nodes:
            wait_until(lambda: expected == [peer.get("zone") for peer in
                                            node.status(self.placement)["peers"]], "the zones")

    def write(self, size, node=None):
        """Writes `size` bytes of new, random values."""
        keys = range(self._written, self._written + size // VALUE_BYTES)
        self._written = keys.stop
        (node or self.near[0]).pipeline(("SET", self.key(n), self.value(n)) for n in keys)

    def key(self, number):
        return f"{self.placement.prefix}{number}"

    @staticmethod
    def value(number):
        return random.Random(number).randbytes(VALUE_BYTES)

    def has_all(self, node):
        return node.status()["keys"] == self._written

    def wait_for_far_site(self, seconds):
        """Returns the time at which the last far node had all keys."""
        wait_until(lambda: all(map(self.has_all, self.far)), "the far site's keys", seconds,
                   pause_max=0.05)
        return time.monotonic()

    def check_values(self, node):
        numbers = range(0, self._written, 37)
        values = wait_until(lambda: node.pipeline(("GET", self.key(n)) for n in numbers))
        expected = list(map(self.value, numbers))
        assert [x.encode(errors="surrogateescape") for x in values] == expected
