"""Clusters of real nodes for process tests.

    from cluster import PLACEMENTS, cluster_case, eventually_equal, main

    @cluster_case(PLACEMENTS)
    def restart_keeps_a_key(cluster, placement):
        n1, n2, n3 = cluster.nodes
        n1.redis("SET", placement.prefix + "a", "1")
        cluster.restart()
        eventually_equal(lambda: n3.redis("GET", placement.prefix + "a"), "1")

    main()

Usage: run.py SUBJECT/NAME_test.py PROGRAM [PART_OF_A_CASE_NAME...] [--all] [--list] [--keep]
"""

import contextlib
import functools
import http.client
import itertools
import json
import os
import random
import shutil
import signal
import socket
import struct
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

import redis

from cases import Skip, case, main, options  # noqa: F401 (tests import these from here)

HOST = "127.0.0.1"
DEADLINE = float(os.environ.get("CAPSTAN_TEST_DEADLINE", 60))  # seconds, for every wait
NEWEST_VERSION = 5  # the cluster version that PROGRAM activates
ROOT_LOGIN = ("root", "root-password")
LARGE_VALUE = "x" * 100_000  # Cluster.stall_copy() keeps it from a node


@dataclass(frozen=True)
class Placement:
    name: str
    cluster_mode: str
    mode: str
    prefix: str  # of the keys that a test writes
    is_keyspace: bool

    def __str__(self):
        return self.name


DEFAULT_CP = Placement("default_cp", "cp", "cp", "d/", False)
DEFAULT_AP = Placement("default_ap", "ap", "ap", "d/", False)
AP_IN_CP = Placement("ap_in_cp", "cp", "ap", "a/", True)
AP_IN_AP = Placement("ap_in_ap", "ap", "ap", "a/", True)
CP_IN_AP = Placement("cp_in_ap", "ap", "cp", "c/", True)
PLACEMENTS = [DEFAULT_CP, DEFAULT_AP, AP_IN_CP, AP_IN_AP, CP_IN_AP]
MODES = ["cp", "ap"]


def placements_of(cluster_mode):
    return [placement for placement in PLACEMENTS if placement.cluster_mode == cluster_mode]


class Refused(Exception):
    """An error reply. The text is the whole Redis error, the HTTP body or the CLI's output."""


class Exited(Exception):
    """A node that should be running has exited. Polling does not retry after this error."""


# What a call to a starting, stopping or unavailable node can raise.
CALL_ERRORS = (Refused, OSError, http.client.HTTPException, redis.RedisError)


def wait_until(condition, what="the condition", seconds=DEADLINE, pause_max=0.5):
    """Returns the first true result of condition(). Failed calls and assertions are retried."""
    deadline = time.monotonic() + seconds
    pause = 0.02
    while True:
        try:
            if last := condition():
                return last
        except (AssertionError, *CALL_ERRORS) as error:
            last = error
        if time.monotonic() > deadline:
            raise AssertionError(f"waited {seconds:g} s for {what}; last result: {last}")
        time.sleep(pause)
        pause = min(pause * 1.5, pause_max)


def happens_within(seconds, condition):
    """Polls condition() until it is true or the time is up. A failed call counts as false."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(*CALL_ERRORS):
            if condition():
                return True
        time.sleep(0.02)
    return False


def assert_equal(actual, expected):
    assert actual == expected, f"got {actual!r:.1000}, expected {expected!r:.1000}"


def eventually_equal(read, expected, what="the expected value", seconds=DEADLINE):
    wait_until(lambda: assert_equal(read(), expected) or True, what, seconds)


_port_pairs = itertools.count(random.randrange(10_000))


def free_port():
    """Returns a client port below the ephemeral range. The peer port after it is free too."""
    while True:
        port = 10_000 + 2 * (next(_port_pairs) % 10_000)
        try:
            with socket.create_server((HOST, port)), socket.create_server((HOST, port + 1)):
                return port
        except OSError:
            continue


def copy_directory(source, target):
    Path(target).mkdir(mode=0o700, exist_ok=True)
    subprocess.run(["cp", "-a", "--sparse=always", f"{source}/.", target], check=True)


def _last_lmdb_transaction(store):
    """Reads mm_txnid from both meta pages (MDB_meta in LMDB 0.9, 64-bit)."""
    page = os.sysconf("SC_PAGE_SIZE")
    with open(store / "base.lmdb", "rb") as file:
        pages = file.read(2 * page)
    return max(struct.unpack_from("Q", pages, start + 144)[0] for start in (0, page))


class _VerbatimErrors(redis.connection.PythonParser):
    def parse_error(self, response):
        return Refused(response)


class Node:
    """One server. A test may change the public attributes before any start."""

    def __init__(self, cluster, name):
        self.cluster = cluster
        self.name = name
        self.host, self.port = HOST, free_port()
        self.data = cluster.directory / name
        self.program = cluster.program
        self.member_flags = []  # --join or --initial-cluster
        self.flags = list(cluster.flags)  # each replaces a default flag of the same name
        self.env = {}
        self.prefix = []  # a command that runs the server, such as ["prlimit", "--nofile=64"]
        self.process = None
        self.log_path = cluster.directory / f"{name}.log"
        self._log_start = 0

    def __repr__(self):
        return self.name

    @property
    def address(self):
        return f"{self.host}:{self.port}"

    @property
    def peer_address(self):
        return f"{self.host}:{self.port + 1}"

    @property
    def running(self):
        return self.process is not None and self.process.poll() is None

    def serve_flags(self):
        """The flags of `serve`, which `restore-backup` takes too."""
        listen = [f"--listen={self.address}"]
        if any(flag.startswith("--initial-cluster=") for flag in self.member_flags + self.flags):
            listen = [f"--listen-client-urls=http://{self.address}",
                      f"--listen-peer-urls=http://{self.peer_address}"]
        flags = [f"--mode={self.cluster.mode}", f"--name={self.name}", *listen,
                 f"--data-dir={self.data}", "--wal-segment-bytes=4MiB", "--free-bytes-min=16MiB",
                 "--lab", *self.member_flags, *self.flags]
        return list({flag.split("=")[0]: flag for flag in flags}.values())

    def start(self, wait=True):
        """Waits until the node answers, which does not imply that it is ready."""
        assert not self.running, f"{self} is already running"
        with open(self.log_path, "ab") as log:
            self._log_start = log.tell()
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig=KILL", *self.prefix, self.program, "serve",
                 *self.serve_flags()], env=self.cluster.environment() | self.env,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        if wait:
            self.wait_listening()

    def wait_listening(self):
        wait_until(lambda: self.check_running() and self.status(), f"{self} to answer")

    def wait_ready(self):
        def ready():
            self.check_running()
            code, checks = self.http("/readyz?verbose")
            assert code == 200, checks
            return True
        wait_until(ready, f"{self} to be ready")

    def check_running(self):
        if not self.running:
            raise Exited(f"{self} exited with code {self.process and self.process.returncode}")
        return True

    def signal(self, number):
        if self.running:
            os.killpg(self.process.pid, number)

    def wait_exit(self):
        """Returns the exit code."""
        return self.process.wait(DEADLINE)

    def stop(self):
        """Shuts the node down gracefully and returns its exit code."""
        self.signal(signal.SIGTERM)
        return self.wait_exit()

    def kill(self):
        if self.running:
            self.signal(signal.SIGKILL)
            self.wait_exit()

    def restart(self):
        self.stop()
        self.start()

    def log(self, since_start=False):
        """The server log of all runs, or of the latest one."""
        start = self._log_start if since_start else 0
        return self.log_path.read_bytes()[start:].decode(errors="replace")

    def wipe(self):
        """Kills the node and empties its data directory, which may be a mount point."""
        self.kill()
        for entry in self.data.glob("*"):
            if entry.is_dir():
                shutil.rmtree(entry)
            else:
                entry.unlink()

    def copy_data(self):
        """Returns the path of a new copy of the data directory."""
        copy = Path(tempfile.mkdtemp(prefix=f"{self}-copy-", dir=self.cluster.directory))
        copy_directory(self.data, copy)
        return copy

    def restore_data(self, copy):
        self.wipe()
        copy_directory(copy, self.data)

    def store(self, placement):
        """The directory with the placement's `wal/` and `base.lmdb`. The node may be stopped."""
        if not placement.is_keyspace:
            return self.data
        epoch = self.cluster.epochs[placement.prefix] if placement.mode == "ap" else 0
        return self.data / "keyspaces" / str(epoch)

    def wal_segments(self, placement):
        """The live segments, oldest first."""
        return sorted((self.store(placement) / "wal").glob("*.wal"))

    def connect(self, login=True, timeout=DEADLINE):
        """A redis-py Connection. `login` is (user, password), False, or True for the cluster's."""
        connection = redis.Connection(self.host, self.port, socket_timeout=timeout,
                                      parser_class=_VerbatimErrors, decode_responses=True,
                                      encoding_errors="surrogateescape")
        if credentials := self.cluster.login if login is True else login:
            connection.send_command("AUTH", *credentials)
            if isinstance(reply := connection.read_response(), Refused):
                raise reply
        return connection

    def pipeline(self, commands, check=True, **connect):
        """Returns the raw replies. Without `check`, errors are Refused objects among them."""
        commands, replies = iter(commands), []
        connection = self.connect(**connect)
        try:
            while batch := list(itertools.islice(commands, 500)):
                connection.send_packed_command(connection.pack_commands(batch))
                replies += [connection.read_response() for _ in batch]
        finally:
            connection.disconnect()
        for reply in replies:
            if check and isinstance(reply, Refused):
                raise reply
        return replies

    def redis(self, *command, **keywords):
        """Runs one command on a new connection, and never retries it."""
        return self.pipeline([command], **keywords)[0]

    def http(self, path, body=None, headers=None, timeout=DEADLINE):
        """Returns (status code, text). A body is posted as JSON."""
        connection = http.client.HTTPConnection(self.host, self.port, timeout=timeout)
        try:
            method, text = ("GET", None) if body is None else ("POST", json.dumps(body))
            connection.request(method, path, text, headers or {})
            response = connection.getresponse()
            return response.status, response.read().decode(errors="replace")
        finally:
            connection.close()

    def json(self, path, body=None, login=True):
        """Returns the decoded reply, or raises Refused."""
        headers = {}
        if login and self.cluster.login:
            user, password = self.cluster.login
            request = {"op": "authenticate", "user": user, "password": password}
            headers["Authorization"] = self.json("/api/v1/kv", request, login=False)["token"]
        code, text = self.http(path, body, headers)
        if code != 200:
            raise Refused(f"{self}: {code} {text}")
        return json.loads(text)

    def api(self, op, **fields):
        return self.json("/api/v1/kv", {"op": op, **fields})

    def lab(self, op, **fields):
        return self.json("/api/v1/lab", {"op": op, **fields}, login=False)

    def status(self, placement=None):
        query = f"?epoch={self.cluster.epoch(placement)}" if placement else ""
        return self.json("/api/v1/status" + query, login=False)["status"]

    def ready(self):
        return self.http("/readyz")[0] == 200

    def metrics(self):
        """Maps each series, with its labels as printed, to its value."""
        lines = [line for line in self.http("/metrics")[1].splitlines() if line[:1].isalpha()]
        return {series: float(value) for series, value in (x.rsplit(" ", 1) for x in lines)}

    def cli(self, *arguments, check=True, input=""):
        """Runs a client command against this node and returns the CompletedProcess."""
        env = {"CAPSTAN_ENDPOINTS": self.address, "CAPSTAN_TIMEOUT": f"{DEADLINE:.0f}s"}
        if self.cluster.login:
            env["CAPSTAN_USER"] = ":".join(self.cluster.login)
        return self.cluster.run(*arguments, check=check, program=self.program, env=env, input=input)


class Cluster:
    """A context manager. It starts the nodes and creates the keyspaces of `placements`.

    With start=False, adjust the nodes and then call bootstrap(). Leaving the block kills all
    nodes, and attaches their server logs to an exception.
    """

    def __init__(self, mode, placements=(), size=3, flags=(), program=None, auth=False, start=True):
        self.mode = mode
        self.placements = list(placements)
        self.flags = list(flags)
        self.program = str(program or options.program)
        self.directory = Path(tempfile.mkdtemp(prefix="capstan-test-"))
        self.login = None  # (user, password) for all calls
        self.epochs = {}  # by keyspace prefix
        self._auth, self._start = auth, start
        self._all_nodes = []
        self.nodes = [self.new_node() for _ in range(size)]  # the current members
        self.use_current_member_list()

    @classmethod
    def of(cls, *placements, **keywords):
        return cls(placements[0].cluster_mode, placements, **keywords)

    def __enter__(self):
        try:
            if self._start:
                self.bootstrap()
        except BaseException as error:
            self.__exit__(type(error), error, None)
            raise
        return self

    def __exit__(self, _type, error, _traceback):
        for node in self._all_nodes:
            if error and node.process:
                state = "running" if node.running else f"exit code {node.process.returncode}"
                lines = node.log().splitlines()[-25:]
                error.add_note("\n".join([f"---- server log of {node} ({state})", *lines]))
        for node in self._all_nodes:
            node.kill()
        if error and options.keep:
            error.add_note(f"---- kept {self.directory}")
        else:
            shutil.rmtree(self.directory, ignore_errors=True)

    def environment(self):
        """The caller's environment without its Capstan settings."""
        inherited = {name: value for name, value in os.environ.items()
                     if not name.startswith(("CAPSTAN_", "ETCD", "NOTIFY_SOCKET"))}
        return inherited | {"XDG_CONFIG_HOME": str(self.directory)}

    def run(self, *arguments, check=True, program=None, env=None, input=""):
        """Runs an offline command, such as restore-backup, and returns the CompletedProcess."""
        command = [program or self.program, *map(str, arguments)]
        done = subprocess.run(command, env=self.environment() | (env or {}), cwd=self.directory,
                              input=input, capture_output=True, errors="replace",
                              timeout=3 * DEADLINE)
        if check and done.returncode != 0:
            raise Refused(f"`{' '.join(command[1:])}` exited with code {done.returncode}: "
                          f"{done.stdout}{done.stderr}")
        return done

    def running(self):
        return [node for node in self.nodes if node.running]

    def others(self, *nodes):
        return [node for node in self.running() if node not in nodes]

    def bootstrap(self):
        self.start(wait=False)
        for node in self.nodes:
            node.wait_ready()
        self.wait_connected()
        self.create_keyspaces()
        if self._auth:
            self.enable_auth()

    def create_keyspaces(self):
        for placement in self.placements:
            if placement.is_keyspace:
                self.nodes[0].cli("keyspace", "create", placement.prefix,
                                  f"--mode={placement.mode}")
        self.wait_ready()
        for placement in self.placements:
            if placement.is_keyspace:
                self.wait_connected(placement)

    def start(self, *nodes, wait=True):
        """Starts the given nodes, or all stopped members, and waits until the cluster serves."""
        for node in nodes or [node for node in self.nodes if not node.running]:
            node.start(wait=False)
        if wait:
            self.wait_ready(*(self.others(*nodes) + list(nodes) if nodes else self.nodes))

    def stop(self):
        nodes = self.running()
        for node in nodes:
            node.signal(signal.SIGTERM)
        assert_equal({node: node.wait_exit() for node in nodes}, dict.fromkeys(nodes, 0))

    def kill(self):
        nodes = self.running()
        for node in nodes:
            node.signal(signal.SIGKILL)
        for node in nodes:
            node.wait_exit()

    def restart(self):
        self.stop()
        self.start()

    def crash_and_restart(self):
        self.kill()
        self.start()

    def wait_ready(self, *nodes):
        """Waits until the given or all running nodes serve every placement. Updates `epochs`."""
        def serves(node):
            node.check_running()
            rules = {rule["prefix"]: rule for rule in node.api("keyspaces")["keyspaces"]}
            for placement in self.placements:
                assert not placement.is_keyspace or placement.prefix in rules, rules
                node.redis("GET", placement.prefix + "probe")
            assert not any("leaving" in x or "returning" in x for x in rules.values()), rules
            self.epochs = {prefix: rule["epoch"] for prefix, rule in rules.items()}
            return True

        for node in nodes or self.running():
            node.wait_ready()
            wait_until(lambda: serves(node), f"{node} to serve all keyspaces")

    def wait_connected(self, placement=None):
        nodes = self.running()
        wait_until(lambda: all(node.status(placement)["reachable"] >= len(nodes) for node in nodes),
                   "the nodes to reach each other")

    def wait_voters(self):
        """Waits until exactly the current members vote in the Raft log."""
        for node, placement in itertools.product(self.running(), self.placements):
            if placement.mode == "cp":
                eventually_equal(lambda: node.status(placement)["voters"], len(self.nodes),
                                 f"the voters on {node}")

    def epoch(self, placement):
        return self.epochs[placement.prefix if placement.is_keyspace else ""]

    def leader(self, placement=None):
        """The Raft leader. In an AP cluster, pass CP_IN_AP."""
        return wait_until(lambda: [node for node in self.running()
                                   if node.status(placement)["role"] == "leader"], "a leader")[0]

    def wait_converged(self):
        """Waits until the running nodes report the same position in every store."""
        def converged(epoch):
            path = f"/api/v1/status?epoch={epoch}"
            statuses = [node.json(path, login=False)["status"] for node in self.running()]
            field = "applied" if statuses[0]["mode"] == "cp" else "digest"
            positions = [status[field] for status in statuses]
            assert len(set(positions)) == 1, f"{field}: {positions}"
            return True

        for prefix, epoch in self.epochs.items():
            wait_until(lambda: converged(epoch), f"keyspace {prefix!r} to converge")

    def checkpoint(self, *nodes):
        """Moves all earlier writes into every base.lmdb of the given or all running nodes.

        Release 0.1.0 ignores the request, so this then waits up to 30 s for its timer.
        """
        self.wait_converged()
        placements = {DEFAULT_CP if self.mode == "cp" else DEFAULT_AP, *self.placements}
        metric = "capstan_checkpoint_duration_seconds_count"
        counts = {node: node.metrics()[metric] for node in nodes or self.running()
                  if node.program == options.program}
        before = {(node, placement): _last_lmdb_transaction(node.store(placement))
                  for node in nodes or self.running() for placement in placements
                  if node.status(placement)["table_bytes"] > 0}
        for node, placement in before:
            wait_until(lambda: node.api("defragment", epoch=self.epoch(placement)), "defragment")
        for (node, placement), transaction in before.items():
            wait_until(lambda: _last_lmdb_transaction(node.store(placement)) > transaction,
                       f"a checkpoint of {placement} on {node}", DEADLINE + 30)
        for node, count in counts.items():  # reclaiming space commits transactions too
            wanted = count + sum(other is node for other, _ in before)
            wait_until(lambda: node.metrics()[metric] >= wanted, f"the checkpoints of {node}",
                       DEADLINE + 30)

    def enable_auth(self):
        first = self.nodes[0]
        first.api("user_add", user=ROOT_LOGIN[0], password=ROOT_LOGIN[1])
        first.api("role_add", role="root")
        first.api("user_grant", user=ROOT_LOGIN[0], role="root")
        first.api("auth_enable")
        self.login = ROOT_LOGIN
        for node in self.running():
            wait_until(lambda: node.api("auth_status")["enabled"], f"authentication on {node}")

    def partition(self, *side):
        """Drops all traffic between `side` and the other members until heal() or their restart."""
        for node in side:
            drops = [{"peer": peer.name, "in": True, "out": True}
                     for peer in self.nodes if peer not in side]
            node.lab("drop", drops=drops, for_micros=600_000_000)

    def stall_copy(self, node, value=LARGE_VALUE):
        """Keeps frames that can hold the value from a node, which may be stopped."""
        for peer in self.others(node):
            peer.lab("loss", to=[node.name], loss_percent=100, above_bytes=len(value) // 2,
                     for_micros=600_000_000)

    def heal(self):
        for node in self.running():
            node.lab("heal")

    def new_node(self):
        """A stopped node with the next name. It is not a member yet."""
        self._all_nodes.append(self.make_node(len(self._all_nodes)))
        return self._all_nodes[-1]

    def make_node(self, index):
        return Node(self, f"n{index + 1}")

    def use_current_member_list(self, *nodes):
        """Puts the current names and addresses into --join of the given nodes, or of all."""
        members = ",".join(f"{node}={node.address}" for node in self.nodes)
        for node in nodes or self.nodes:
            node.member_flags = [f"--join={members}"]

    def add(self, node=None, wait=True):
        """Adds a member as the operations guide describes, and returns it."""
        node, members = node or self.new_node(), self.running()
        self.nodes.append(node)
        if self.login:
            members[0].cli("members", "add", node.peer_address)
            peers = ",".join(f"{peer}=http://{peer.peer_address}" for peer in self.nodes)
            node.member_flags = ["--initial-cluster-state=existing", f"--initial-cluster={peers}"]
        else:
            node.member_flags = ["--join=" + ",".join(member.address for member in members)]
        self.start(node, wait=wait)
        return node

    def remove(self, node, *flags):
        """Removes a member, and leaves its process alone."""
        self.others(node)[0].cli("members", "remove", node.name, f"--confirm={node}", *flags)
        self.nodes.remove(node)

    def move(self, node, wait=True):
        """Stops a member, announces a new address with `members update` and starts it there."""
        node.stop()
        node.port = free_port()
        self.wait_ready()
        self.running()[0].cli("members", "update", node.name, node.peer_address)
        self.use_current_member_list(node)
        self.start(node, wait=wait)


def cluster_case(*axes, on=None, sample=lambda *_: True, all_placements=False, **keywords):
    """Like case(), but the function receives a Cluster before the values of its axes.

    `on` is the cluster's mode or placement, and defaults to the value of the first axis.
    `all_placements` selects every placement of that cluster mode. `keywords` go to Cluster.
    """
    def register(function):
        @functools.wraps(function)
        def run(*values):
            where = on or values[0]
            mode, placements = (where, []) if where in MODES else (where.cluster_mode, [where])
            if all_placements:
                placements = placements_of(mode)
            with Cluster(mode, placements, **keywords) as cluster:
                function(cluster, *values)
        return case(*axes, sample=sample)(run)
    return register


def node_case(*axes, **keywords):
    """Like cluster_case(), but the function receives the only node of its cluster."""
    return lambda function: cluster_case(*axes, size=1, **keywords)(
        functools.wraps(function)(lambda cluster, *values: function(*cluster.nodes, *values)))
