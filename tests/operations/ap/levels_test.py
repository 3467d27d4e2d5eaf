"""Consistency levels through every protocol and the command line."""

import base64
import contextlib
import http.client
import itertools
import json
from concurrent.futures import ThreadPoolExecutor

import grpc

import grpc_calls
from cluster import (AP_IN_CP, CP_IN_AP, DEADLINE, DEFAULT_AP, DEFAULT_CP, MODES, NEWEST_VERSION,
                     PLACEMENTS, Refused, assert_equal, cluster_case, eventually_equal, main,
                     node_case, wait_until)


class Client:
    """A client of one node. `session` is the token of its last reply."""

    def __init__(self, node):
        self.node, self.session, self.token = node, None, None
        if login := node.cluster.login:
            request = {"op": "authenticate", "user": login[0], "password": login[1]}
            self.token = node.json("/api/v1/kv", request, login=False)["token"]

    def headers(self, levels, after):
        fields = {"authorization": self.token, "capstan-consistency": levels,
                  "capstan-after": after}
        return {name: value for name, value in fields.items() if value}


class Api(Client):
    def post(self, path, body, levels, after=None):
        connection = http.client.HTTPConnection(self.node.address, timeout=DEADLINE)
        with contextlib.closing(connection):
            connection.request("POST", path, json.dumps(body),
                               self.headers(levels, after) | {"Capstan-Fail-Fast": "true"})
            reply = connection.getresponse()
            text, self.reply = reply.read(), reply.headers
        if reply.status != 200:
            raise Refused(f"{self.reply['Capstan-Outcome']} {self.reply['Capstan-Reason']} {text}")
        self.session = self.reply["Capstan-Session"]
        return json.loads(text)

    def put(self, key, value, levels=None):
        return self.post("/api/v1/kv", {"op": "put", "key": key, "value": value}, levels)

    def get(self, key, levels=None, after=None):
        rows = self.post("/api/v1/kv", {"op": "get", "key": key}, levels, after)["kvs"]
        return rows[0]["value"] if rows else None


def encoded(**fields):
    return {name: base64.b64encode(text.encode()).decode() for name, text in fields.items()}


class Gateway(Api):
    def put(self, key, value, levels=None):
        return self.post("/v3/kv/put", encoded(key=key, value=value), levels)

    def get(self, key, levels=None, after=None):
        rows = self.post("/v3/kv/range", encoded(key=key), levels, after).get("kvs")
        return base64.b64decode(rows[0]["value"]).decode() if rows else None


class Grpc(Client):
    def call(self, method, fields, levels, after=None):
        path = "/etcdserverpb.KV/" + method
        timeout = None if after else DEADLINE  # a node waits for a token until the deadline
        with grpc_calls.channel(self.node) as channel:
            try:
                reply, call = channel.unary_unary(path).with_call(
                    grpc_calls.encode(path, fields), timeout=timeout,
                    metadata=list(self.headers(levels, after).items()))
            except grpc.RpcError as error:
                why = dict(error.trailing_metadata())
                raise Refused(f"{why['capstan-outcome']} {why['capstan-reason']} {why}") from None
        self.session = dict(call.initial_metadata()).get("capstan-session")
        return grpc_calls.decode(f"etcdserverpb.{method}Response", reply)

    def put(self, key, value, levels=None):
        return self.call("Put", {"key": key.encode(), "value": value.encode()}, levels)

    def get(self, key, levels=None, after=None):
        rows = self.call("Range", {"key": key.encode()}, levels, after).kvs
        return rows[0].value.decode() if rows else None


class Redis:
    def __init__(self, node):
        self.connection, self.session = node.connect(), None

    def send(self, *command):
        self.connection.send_command(*command)
        if isinstance(reply := self.connection.read_response(), Refused):
            raise reply
        return reply

    def call(self, command, levels, after=None):
        self.send("CAPSTAN", "CONSISTENCY", levels or "default")
        if after:
            self.send("CAPSTAN", "AFTER", after)
        reply = self.send(*command)
        self.session = self.send("CAPSTAN", "TOKEN") if levels == "session" else None
        return reply

    def put(self, key, value, levels=None):
        return self.call(["SET", key, value], levels)

    def get(self, key, levels=None, after=None):
        return self.call(["GET", key], levels, after)


PROTOCOLS = [Api, Gateway, Grpc, Redis]
NO_QUORUM = ("failed no_quorum", "failed no_leader", "CLUSTERDOWN")
STALE = ("failed stale", "STALE")


def assert_refused(beginnings, call, *arguments):
    try:
        result = call(*arguments)
    except Refused as error:
        assert str(error).startswith(beginnings), error
    else:
        raise AssertionError(f"{call}{arguments} returned {result}")


def wait_for_levels(cluster):
    for node in cluster.nodes:
        eventually_equal(lambda: node.status()["cluster_version"], NEWEST_VERSION)


def isolate(cluster, node, placement=None):
    cluster.partition(node)
    for each in cluster.nodes:
        eventually_equal(lambda: each.status(placement)["reachable"], 1 if each is node else 2)


def count(node, level, kind):
    series = f'capstan_requests_by_level_total{{level="{level}",kind="{kind}",outcome="ok"}}'
    return node.metrics().get(series, 0)


@cluster_case(PLACEMENTS, auth=True, sample=lambda x: x in (DEFAULT_CP, DEFAULT_AP))
def every_level_in_every_protocol(cluster, placement):
    wait_for_levels(cluster)
    ap, key = placement.mode == "ap", placement.prefix + "k"
    major = cluster.nodes[0] if placement.cluster_mode == placement.mode == "ap" else (
        cluster.leader(placement if placement is CP_IN_AP else None))
    minor = cluster.others(major)[0]
    pairs = [(protocol(major), protocol(minor)) for protocol in PROTOCOLS]
    values = map(str, itertools.count())
    strong = [("all", "local"), ("local", "all")] if ap else [("local", "linearizable"),
                                                              ("linearizable", "read=all")]
    for writer, reader in pairs:
        for write, read in [*strong, ("quorum", "quorum"), ("session", "session")]:
            writer.put(key, value := next(values), write)
            assert_equal(bool(writer.session), write == "session")
            assert_equal(reader.get(key, read, writer.session), value)
        assert_equal(reader.get(key, "bounded:1m"), value)
        assert_refused(("failed invalid", "ERR invalid"), reader.get, key, "most")
        assert_refused(("failed not_in_ap" if ap else "failed not_supported", "ERR refused"),
                       writer.put, key, "refused", "linearizable" if ap else "all")
    assert_equal(count(minor, "bounded", "read"), len(PROTOCOLS))
    assert_equal(minor.status(placement)["requests_by_level"]["bounded"], len(PROTOCOLS))
    assert_equal(count(major, "quorum", "write"), len(PROTOCOLS) if ap else 0)
    for levels in ("quorum", "session", "bounded:1m", "local"):
        reply = minor.http("/api/v1/kv", {"op": "get", "key": key, "consistency": levels})
        assert_equal(json.loads(reply[1])["reason"], "user_empty")

    isolate(cluster, minor, placement)
    tokens = []
    for writer, reader in pairs:
        writer.put(key, latest := next(values), "quorum")
        assert_equal(writer.get(key, "quorum"), latest)
        assert_equal(writer.get(key, "session"), latest)
        tokens.append(writer.session)
        assert_refused(NO_QUORUM, reader.put, key, "refused", "quorum")
        assert_refused(NO_QUORUM, reader.get, key, "quorum")
        assert_refused(STALE, reader.get, key, "bounded:10ms")
        for levels in ("local", "bounded:1h", "session"):
            assert_equal(reader.get(key, levels), value)
        if ap:
            assert_refused(NO_QUORUM, writer.put, key, "refused", "all")
            assert_refused(NO_QUORUM, writer.get, key, "all")
            reader.put(key + "/minor", latest, "local")
    with ThreadPoolExecutor(len(pairs)) as pool:  # each read waits for the server's timeout
        list(pool.map(lambda pair, token: assert_refused(STALE, pair[1].get, key, "session", token),
                      pairs, tokens))
    cluster.heal()
    for (_, reader), token in zip(pairs, tokens):
        assert_equal(wait_until(lambda: reader.get(key, "session", token)), latest)


@cluster_case(on="ap", flags=["--consistency=quorum"])
def stock_clients_get_the_default(cluster):
    wait_for_levels(cluster)
    n1, n2, n3 = cluster.nodes
    n1.cli("keyspace", "create", "fast/", "--mode=ap", "--consistency=local")
    cluster.wait_ready()
    wait_until(lambda: n3.redis("SET", "fast/k", "0"))
    assert "default consistency on n1, n2 and n3: quorum" in n1.cli("status").stdout
    assert "capstan_consistency:quorum" in n1.redis("INFO")
    isolate(cluster, n3)
    for protocol in PROTOCOLS:
        protocol(n1).put("k", protocol.__name__)
        assert_equal(protocol(n2).get("k"), protocol.__name__)
        assert_refused(NO_QUORUM, protocol(n3).put, "k", "refused")
        assert_refused(NO_QUORUM, protocol(n3).get, "k")
        assert_equal(protocol(n3).get("k", "local"), None)
        protocol(n3).put("fast/k", "1")
    assert_equal(n3.cli("get", "k", check=False).returncode, 4)
    assert_equal(n3.cli("get", "k", "--stale", check=False).returncode, 3)
    assert_refused("ERR refused: WATCH requires CP mode", n1.redis, "WATCH", "k")


@cluster_case(on="ap", flags=["--consistency=quorum"])
def sequential_commands_behave_as_on_one_node(cluster):
    wait_for_levels(cluster)
    n1, n2, n3 = cluster.nodes
    for node in (n1, n2):
        node.lab("delay", to=[n3.name], delay_micros=40_000, for_micros=600_000_000)
    rows = [("DEL @", "INCRBY @ 5", "SET @ 0", "OK", "GET @", "0"),
            ("DEL @", "HINCRBY @ f 5", "HSET @ f 0", 0, "HGET @ f", "0"),
            ("PFADD @ m", "DEL @", "PFADD @ m", 1, "PFCOUNT @", 1),
            ("MAX.SET @ 9", "DEL @", "MAX.SET @ 5", "5", "MAX.GET @", "5"),
            ("SET @ v", "DEL @", "SADD @ m", 1, "SCARD @", 1),
            ("DEL @", "INCR @", "INCR @", 2, "GET @", "2")]
    for number, (create, first, second, reply, read, value) in enumerate(rows):
        def run(node, command):
            return node.redis(*command.replace("@", f"k{number}").split())
        run(n3, create)
        run(n1, first)
        assert_equal((second, run(n3, second), run(n2, read)), (second, reply, value))


@cluster_case(on="ap")
def the_token_of_a_writer_orders_two_keyspaces(cluster):
    wait_for_levels(cluster)
    n1, _, n3 = cluster.nodes
    for prefix in ("post/", "comment/"):
        n1.cli("keyspace", "create", prefix, "--mode=ap")
    cluster.wait_ready()
    reader, post = Redis(n3), "p" * 1000
    for prefix in ("post/", "comment/"):
        wait_until(lambda: reader.send("SET", prefix + "open", "1"))
    isolate(cluster, n3)
    n1.pipeline(("SET", f"post/{number}", post) for number in range(2000))
    n1.redis("SET", "comment/1", n1.redis("CAPSTAN", "TOKEN"))
    # The small comment passes, and the posts do not.
    cluster.stall_copy(n3, post)
    n3.lab("heal")
    token = wait_until(lambda: reader.send("GET", "comment/1"))
    assert_equal(reader.send("GET", "post/1999"), None)
    assert_refused(STALE, reader.send, "CAPSTAN", "AFTER", token, 100)
    cluster.heal()
    reader.send("CAPSTAN", "AFTER", token, 30_000)
    assert_equal(reader.send("GET", "post/1999"), post)


@cluster_case(on="cp", flags=["--consistency=local"])
def a_weak_default_leaves_coordination_linearizable(cluster):
    node = cluster.others(cluster.leader())[0]
    node.redis("SET", "k", "v")
    eventually_equal(lambda: node.redis("GET", "k"), "v")
    isolate(cluster, node)
    for protocol in PROTOCOLS:
        assert_equal(protocol(node).get("k"), "v")
    assert_refused(NO_QUORUM, node.redis, "WATCH", "k")
    reply = node.http("/v3/election/leader", encoded(name="e"), {"Capstan-Fail-Fast": "true"})
    assert_equal(reply[0], 503)


@cluster_case(on=AP_IN_CP, auth=True)
def levels_and_sessions_outlast_a_switch(cluster):
    wait_for_levels(cluster)
    n1, n2, _ = cluster.nodes
    n1.cli("keyspace", "set", "a/", "--consistency=all")
    assert "consistency all" in n1.cli("keyspace", "show", "a/").stdout
    for flags in ([], ["--dry-run"]):
        refused = n1.cli("switch-mode", "a/", "--mode=cp", *flags, check=False)
        assert refused.returncode != 0 and "CP mode cannot" in refused.stdout + refused.stderr
    pairs = {f"a/{x.__name__}": (x(n1), x(n2)) for x in PROTOCOLS}
    for mode, flags, level in [("cp", ["--consistency=quorum"], "linearizable"),
                               ("ap", [], "quorum")]:
        for key, (writer, _) in pairs.items():
            writer.put(key, "before " + mode, "session")
        wait_until(lambda: n1.cli("switch-mode", "a/", f"--mode={mode}", *flags))
        cluster.wait_ready()
        for key, (writer, reader) in pairs.items():
            assert_equal(reader.get(key, "session", writer.session), "before " + mode)
            writer.put(key, mode)
            assert_equal(reader.get(key), mode)
        for client in (*pairs["a/Api"], *pairs["a/Gateway"]):
            assert_equal((client.reply["Capstan-Level"], client.reply["Capstan-Outcome"]),
                         (level, "ok"))
    assert n1.cli("keyspace", "list", "--plain").stdout.endswith("\tquorum\n")
    n1.cli("keyspace", "set", "a/", "--consistency=default")
    assert "consistency" not in n1.cli("keyspace", "list", "--json").stdout


@node_case(on=AP_IN_CP)
def a_range_over_both_modes_reports_its_weakest_level(node):
    wait_for_levels(node.cluster)
    client = Api(node)
    for asked, given in (None, "local"), ("quorum", "quorum"):
        before = count(node, given, "read")
        client.post("/api/v1/kv", {"op": "get", "key": "a", "end": "z"}, asked)
        assert_equal(client.reply["Capstan-Level"], given)
        assert_equal(count(node, given, "read"), before + 1)


@node_case(MODES)
def command_line(node, mode):
    wait_for_levels(node.cluster)
    token = node.cli("put", "k", "v", "--consistency=session").stderr.split("session token: ")[1]
    reply = json.loads(node.cli("get", "k", "--consistency=session", "--json",
                                f"--after={token.strip()}").stdout)
    assert reply["session"] and (reply["level"], reply["kvs"][0]["value"]) == ("session", "v")
    for line in ["get k --stale --consistency=local", "get k --consistency=most",
                 "get k --after=nonsense", "keyspace set --default", "keyspace drop --default",
                 "keyspace set k --default --consistency=local", "switch-mode --mode=ap",
                 "keyspace create x/ --mode=ap --consistency=linearizable"]:
        assert_equal((line, node.cli(*line.split(), check=False).returncode), (line, 2))
    assert_equal(node.cli("switch-mode", "", "--mode=ap", check=False).returncode, 3)
    node.cli("keyspace", "set", "--default", "--consistency=bounded:1m")
    assert "bounded:1m" in node.status()["consistency"]
    read = node.cluster.run("get", "k", "--json", f"--endpoints={node.address}",
                            env={"CAPSTAN_CONSISTENCY": "local"})  # configures only a server
    assert_equal(json.loads(read.stdout)["level"], "bounded")
    level = "quorum" if mode == "ap" else "local"
    for protocol in ("grpc", "resp"):
        before = count(node, level, "read")
        node.cluster.run("bench", f"--endpoints={node.address}", f"--protocol={protocol}",
                         f"--consistency={level}", "--op=get", "--keys=10", "--clients=1",
                         "--warmup=0s", "--duration=200ms")
        assert count(node, level, "read") > before


@node_case(on="ap", flags=["--max-cluster-version=2"])
def quorums_and_defaults_need_cluster_version_3(node):
    for protocol in PROTOCOLS:
        assert_refused(("failed not_supported", "ERR refused"), protocol(node).get, "k", "quorum")
    for line in ["keyspace set --default --consistency=session", "switch-mode --default --mode=cp",
                 "switch-mode --default --mode=cp --dry-run"]:
        refused = node.cli(*line.split(), check=False)
        assert refused.returncode and "version 3" in refused.stdout + refused.stderr, refused


main(jobs=2)
