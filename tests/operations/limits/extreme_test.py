"""No well-formed request stops a node that has 1 GiB of memory and 1,024 descriptors.

A seeded generator walks the server's command and route tables. CAPSTAN_SEED and CAPSTAN_REQUESTS
replace the seed and the number of requests. A pipeline of copies counts as one request.
"""

import collections
import contextlib
import functools
import json
import os
import random
import re
import resource
import select
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc_calls
from api_samples import GRPC, OPS, REDIS, Values, api_body, gateway_body
from cluster import (CALL_ERRORS, DEADLINE, HOST, MODES, Cluster, case, eventually_equal, main,
                     placements_of, wait_until)
from extreme_values import INTEGERS, MIB, ExtremeValues, large_data

SEED = int(os.environ.get("CAPSTAN_SEED", 1))
HEAVY_SHARE = 0.03
ROUND = 1000  # requests between two repairs of the large data
ENDLESS = re.compile("watch|observe|campaign|lock/lock|events|session|snapshot", re.IGNORECASE)
GATEWAY = {method.gateway: method for method in GRPC.values()}


def resp(*words):
    encoded = [word if isinstance(word, bytes) else str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(x), x) for x in encoded)


def nest_transaction(values, request, wrap):
    for _ in range(values.rng.choice([0, 0, 0, 7, 8, 40])):
        request = {"success": [wrap(request)]}
    return request


class Generator:
    def __init__(self, cluster):
        self.cluster = cluster
        self.channels = {node: grpc_calls.channel(node) for node in cluster.nodes}
        self.unread = collections.deque()  # connections whose replies the client never reads
        self.results = collections.Counter()
        self.seconds = collections.Counter()
        self.recent = collections.deque(maxlen=12)
        self.entries = list(self._walk_tables(cluster.nodes[0]))
        # An entry without a variable argument offers little to explore, and hashing is slow.
        self.weights = [1 if "<" in label and "<password>" not in label else 0.05
                        for label, _ in self.entries]
        self.large = {}
        for placement in cluster.placements:
            self.large |= large_data(placement.prefix)

    def _walk_tables(self, node):
        """Yields (label, send). An entry without a template raises KeyError."""
        for name, *_ in node.redis("COMMAND"):
            if name.startswith("flush"):  # it would delete the keys that must stay untouched
                continue
            for form in REDIS[name]:
                yield form, functools.partial(self._redis, form)
        tables = node.json("/api/v1/routes")
        for row in tables["ops"]:
            for form in OPS[row["op"]]:
                yield str(form), functools.partial(self._http, "POST", "/api/v1/kv", form)
        for row in tables["grpc"]:
            for form in GRPC[row["path"]].forms:
                yield f"{row['path']} {form}", functools.partial(self._grpc, row["path"], form)
        for row in tables["http"]:
            path = row["path"]
            if path.startswith("/v3/"):
                forms = GATEWAY[path].forms
            else:
                forms = [{"op": "show", "to": ["<name>"]} if path == "/api/v1/lab" else {}]
            for form in forms:
                yield f"{path} {form}", functools.partial(self._http, row["method"], path, form)

    def _exchange(self, node, data, read, patience):
        """Sends and drains a connection at the same time. Returns the start of the reply."""
        connection = socket.create_connection((HOST, node.port), DEADLINE)
        connection.setblocking(False)
        data, start, poll = memoryview(data), b"", select.poll()
        deadline, received = time.monotonic() + (patience if read else 0.05), 0
        with contextlib.suppress(ConnectionError):
            while (data or read) and received < 100 * MIB:
                poll.register(connection, select.POLLIN * read | select.POLLOUT * bool(data))
                if not (events := poll.poll(max(0, deadline - time.monotonic()) * 1000)):
                    break
                if events[0][1] == select.POLLOUT:
                    data = data[connection.send(data):]
                elif piece := connection.recv(MIB // 8):
                    start, received = start or piece[:200], received + len(piece)
                else:
                    break
        if read:
            connection.close()
        else:
            self.unread.append(connection)
        return start

    def _copies(self, values, size):
        if values.rng.random() < 0.85:
            return 1
        return max(1, min(values.size(1000), 4 * MIB // (size + 1)))

    def _send(self, node, values, repeated, last, patience):
        copies = self._copies(values, len(repeated))
        read = copies == 1 or not values.heavy or values.rng.random() < 0.5
        return self._exchange(node, repeated * (copies - 1) + last, read, patience)

    def _redis(self, form, node, values):
        if values.rng.random() < 0.15:
            write = resp("INCR", values.slots["counter"]) * values.rng.randint(0, 1)
            queued = values.repeats(lambda: resp(*values.command(form)))
            request = b"".join([resp("MULTI"), write, *queued, resp("EXEC")])
        else:
            request = resp(*values.command(form))
        reply = self._send(node, values, request, request + resp("QUIT"), 5)
        return "redis", reply and not reply.startswith(b"-")

    def _http(self, method, path, form, node, values):
        rng, filled = values.rng, values.fill(form)
        if path == "/v3/kv/txn":
            filled = nest_transaction(values, filled, lambda inner: {"request_txn": inner})
        if form.get("op") == "txn":
            filled = nest_transaction(values, filled, lambda x: x | {"op": "txn"}) | {"op": "txn"}
        body = (gateway_body if path.startswith("/v3/") else api_body)(filled)
        if body and rng.random() < 0.1:
            shape = rng.choice([values.nested_json, values.wide_json])()
            text = json.dumps(body | {rng.choice(list(body)): "SHAPE"}).replace('"SHAPE"', shape)
        else:
            text = json.dumps(body)
        if path.startswith("/api/v1/at/"):
            path = "/api/v1" + f"/at/{self.cluster.mode}/n1" * values.size(800) + "/status"
        if method == "GET":
            name = rng.choice(["limit", "after", "epoch", "wait_ms", "replicas", "max_age_ms"])
            path, text = f"{path}?{name}={rng.choice(INTEGERS)}", ""
        head = f"{method} {path} HTTP/1.1\r\nHost: {HOST}\r\nContent-Length: {len(text)}\r\n"
        if rng.random() < 0.1:
            name = rng.choice(["Capstan-Request-Id", "Capstan-After", "Capstan-Epoch"])
            head += f"{name}: {'1' * values.size(65_536)}\r\n"
        reply = self._send(node, values, f"{head}\r\n{text}".encode(),
                           f"{head}Connection: close\r\n\r\n{text}".encode(),
                           0.02 if ENDLESS.search(path) else 5)
        return "http", reply and reply.startswith(b"HTTP/1.1 200")

    def _grpc(self, path, form, node, values):
        filled = values.fill(form)
        if path.endswith("/Txn"):
            filled = nest_transaction(values, filled, lambda inner: {"request_txn": inner})
        message = grpc_calls.encode(path, filled)
        copies, channel = self._copies(values, len(message)), self.channels[node]
        is_stream = path.endswith(("Watch/Watch", "KeepAlive"))
        unread = [channel.unary_stream(path)(message, timeout=5)
                  for _ in range(0 if is_stream else copies - 1)]
        status, _, _ = grpc_calls.call(channel, path, [message] * (copies if is_stream else 1),
                                       timeout=0.05 if ENDLESS.search(path) else 5)
        for call in unread:
            call.cancel()
        return "grpc", None if status == "DEADLINE_EXCEEDED" else status == "OK"

    def send(self, number):
        """Sends one request, which depends only on the seed and `number`."""
        rng = random.Random(f"{SEED}/{number}")
        if number < len(self.entries):
            label, send = self.entries[number]
        else:
            label, send = rng.choices(self.entries, self.weights)[0]
        node, placement = rng.choice(self.cluster.nodes), rng.choice(self.cluster.placements)
        heavy = rng.random() < HEAVY_SHARE
        # The address of a member cannot be added again, so the quorum stays as it is.
        values = ExtremeValues(placement.prefix, rng, heavy, peer=node.peer_address,
                               peer_url=f"http://{node.peer_address}")
        for member in self.cluster.nodes:
            member.check_running()
        self.recent.append(f"{number}: {label} on {node}, {placement}" + ", heavy" * heavy)
        start = time.monotonic()
        protocol, ok = send(node, values)
        self.seconds[label] += time.monotonic() - start
        self.results[protocol, {True: "ok", False: "error"}.get(ok, "not awaited")] += 1

    def restore_large_data(self):
        """Rewrites what requests have deleted or replaced, and bounds the history."""
        node = self.cluster.nodes[0]
        node.check_running()
        types = node.pipeline(("TYPE", key) for key in self.large)
        for (key, commands), found in zip(self.large.items(), types, strict=True):
            if "/strings/" not in key or found == "none":
                node.pipeline([("DEL", key), *commands])
        for placement in self.cluster.placements:
            epoch = self.cluster.epoch(placement)
            with contextlib.suppress(*CALL_ERRORS):  # the lease may exist
                node.api("lease_grant", ttl=3600, lease=Values("/").fill("<hex_lease>"))
            if placement.mode == "cp":
                with contextlib.suppress(*CALL_ERRORS):
                    node.api("compact", revision=node.status(placement)["revision"], epoch=epoch)
        return True

    def write_with_idle_connections(self, node):
        writer = node.connect()
        writer.connect()
        with contextlib.ExitStack() as idle:
            for _ in range(1100):
                idle.enter_context(socket.create_connection((HOST, node.port), DEADLINE))
            for _ in range(5):  # enough for a new WAL segment
                writer.send_command("SET", "beside-idle-connections", b"v" * MIB)
                writer.read_response()
        writer.disconnect()

    def run(self, requests):
        with ThreadPoolExecutor(4) as pool:
            for first in range(0, requests, ROUND):
                if first % (10 * ROUND) == 0:
                    self.write_with_idle_connections(self.cluster.nodes[first % 3])
                wait_until(self.restore_large_data, "the large values to be written")
                list(pool.map(self.send, range(first, min(first + ROUND, requests))))
                while len(self.unread) > 50:
                    self.unread.popleft().close()

    def close(self):
        for connection in [*self.unread, *self.channels.values()]:
            connection.close()


def data_segment_mib(node):
    status = Path(f"/proc/{node.process.pid}/status").read_text()
    return int(re.search(r"VmData:\s+(\d+)", status)[1]) // 1024


@case(["short", "full"], MODES, sample=lambda length, _: length == "short")
def survives(length, mode):
    requests = int(os.environ.get("CAPSTAN_REQUESTS", 1000 if length == "short" else 100_000))
    placements = [x for x in placements_of(mode) if not x.is_keyspace or x.mode != mode]
    with Cluster(mode, placements, start=False) as cluster:
        for node in cluster.nodes:
            node.prefix = ["prlimit", f"--data={1 << 30}", "--nofile=1024", "--core=0"]
        cluster.bootstrap()
        for placement in placements:
            cluster.nodes[0].redis("SET", placement.prefix + "untouched", "kept")
        with contextlib.closing(Generator(cluster)) as generator:
            try:
                generator.run(requests)
            except Exception as error:
                error.add_note("\n".join([f"---- last requests of seed {SEED}", *generator.recent]))
                raise
            finally:
                for label, seconds in generator.seconds.most_common(5):
                    print(f"{seconds:6.1f} s for {label:.90}")
        cluster.wait_ready()
        print(f"{len(generator.entries)} forms; {sorted(generator.results.items())}; data segments "
              f"of {[data_segment_mib(node) for node in cluster.nodes]} MiB")
        for protocol in ("redis", "http", "grpc"):  # the requests must get past the decoders
            ok, errors = generator.results[protocol, "ok"], generator.results[protocol, "error"]
            assert 3 * ok > errors > 0, protocol

        cluster.crash_and_restart()
        cluster.wait_converged()
        for node in cluster.nodes:
            assert node.log().count(" ready: clients ") == 2, f"{node} restarted itself"
            for placement in placements:
                eventually_equal(lambda: node.redis("GET", placement.prefix + "untouched"), "kept")


_, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))
main()
