"""Sends every Redis command, JSON operation, gRPC method and HTTP route as four restricted clients.

The entries come from the server's tables. One without a template or an expected permission fails
the test. A Redis 7 server decides which of its own write commands need read permission.
"""

import base64
import functools
import http.client
import json
import re
import shutil
import subprocess
import tempfile
from collections import namedtuple

import redis

import grpc_calls
from api_samples import GRPC, KEY_SLOTS, OPS, REDIS, Values, api_body, gateway_body
from cluster import (DEADLINE, HOST, PLACEMENTS, ROOT_LOGIN, Cluster, Placement, Refused,
                     assert_equal, case, main, node_case, wait_until)

SECRET, NUMBER = "planted-secret", 735190246000
LEAKS = (SECRET, base64.b64encode(SECRET.encode()).decode(), str(NUMBER)[:9], "$argon2")
DENIAL = re.compile("(?<!errorstat_)(NOAUTH|NOPERM)|permission.denied|user_empty"
                    "|user name is empty")
# A cluster of the other mode checks the permissions of these features.
NOT_IN_MODE = {"cp": "write ledger exist only in AP mode",
               "ap": "(locks|elections) require CP mode"}

PUBLIC, LOGIN, READ, WRITE, ROOT = (frozenset(rights.split()) for rights in (
    "", "login", "login read", "login write", "login root"))
BOTH, READ_ALL = READ | WRITE, LOGIN | {"read all"}
USERS = {None: PUBLIC, "nobody": LOGIN, "reader": READ, "writer": WRITE}
Probe = namedtuple("Probe", "name needs send")  # send(user) returns the reply as text


def table(*rows):
    return {name: needs for needs, names in rows for name in names.split()}


# Connection commands, Capstan's own writes, and writes that are stricter than in Redis.
REDIS_NEEDS = table(
    (PUBLIC, "auth hello ping echo quit reset select client command config time unwatch "
             "unsubscribe punsubscribe sunsubscribe slowlog latency role sentinel"),
    (ROOT, "flushdb flushall"),
    (LOGIN, "multi exec discard dbsize info wait script evalsha evalsha_ro"),
    (READ, "watch scan hscan sscan zscan subscribe psubscribe ssubscribe pubsub"),
    (WRITE, "json.set json.merge json.del json.forget json.clear mv.set flag.enable flag.disable "
            "rw.add rw.rem rw.clear publish spublish xgroup"),
    (BOTH, "json.numincrby max.set min.set bounded.add bounded.take setnx msetnx eval xclaim "
           "xautoclaim xreadgroup"),
) | {"scan <cursor> TYPE hash": READ_ALL, "zadd <zset> INCR <float> <member>": BOTH,
     "capstan OUTCOME": PUBLIC, "capstan EXPLAIN <key>": READ, "capstan KEYSPACE <key>": LOGIN,
     "capstan TOKEN": LOGIN, "pubsub CHANNELS <pattern>": LOGIN,
     "client LIST ID {<count>}": LOGIN, "client KILL ADDR <name>": LOGIN, "script FLUSH": ROOT}

ROUTE_NEEDS = table(
    (PUBLIC, "/ /web/{file} /health /livez /readyz /version /metrics /api/v1/status /api/v1/lab "
             "/api/v1/members /api/v1/routes /api/v1/events /livez/{check} /readyz/{check} "
             "/debug/vars /v3/watch"),  # etcd_api_test.py checks watches over a WebSocket
    (LOGIN, "/api/v1/session /api/v1/ledger /api/v1/books /api/v1/heal-report"),
    (READ_ALL, "/api/v1/conflicts /api/v1/conflicts/archive"))

# JSON operations and gRPC methods. The samples name other users and roles than the caller's.
CALL_NEEDS = table(
    (PUBLIC, "authenticate auth_status alarm Authenticate"),
    (LOGIN, "txn lease_grant episodes fates keyspaces outcome Txn LeaseGrant AuthStatus Alarm "
            "Status MemberList"),
    (READ, "get range explain lease_time_to_live leases Range RangeStream Watch LeaseTimeToLive "
           "LeaseLeases Leader Observe"),
    (WRITE, "put delete lease_revoke lease_keep_alive Put DeleteRange LeaseRevoke LeaseKeepAlive "
            "Unlock"),
    (BOTH, "Lock Campaign Proclaim Resign"),
    (ROOT, "compact Compact"),
    (ROOT, "defragment hash auth_enable auth_disable member_add member_remove member_promote "
           "member_update keyspace_create keyspace_switch keyspace_obstacles keyspace_drop "
           "keyspace_certificates keyspace_orphans keyspace_merge_orphans keyspace_drop_orphans "
           "keyspace_configure import "
           "user_add user_password user_grant user_revoke user_get user_delete user_list role_add "
           "role_get role_delete role_grant role_revoke role_list Defragment Hash HashKV Snapshot "
           "MemberAdd MemberRemove MemberUpdate MemberPromote AuthEnable AuthDisable UserAdd "
           "UserGet UserList UserDelete UserChangePassword UserGrantRole UserRevokeRole RoleAdd "
           "RoleGet RoleList RoleDelete RoleGrantPermission RoleRevokePermission move_leader "
           "MoveLeader Downgrade"))


def call_needs(name, form):
    """Adds what etcd requires for comparisons, nested operations and previous values."""
    needs, text = CALL_NEEDS[name], json.dumps(form)
    for pattern, more in [('"(prev_kv|compare|get|request_range|hgetall)"', READ),
                          ('"(put|request_put)"', WRITE), ('"(clear|DEACTIVATE)"', ROOT)]:
        if re.search(pattern, text):
            needs |= more
    return needs


@functools.cache
def redis_write_needs():
    """Asks Redis whether a write-only user may run each form that it knows."""
    with tempfile.TemporaryDirectory() as directory, subprocess.Popen(
            ["redis-server", "--port", "0", "--unixsocket", f"{directory}/socket"],
            executable=shutil.which("redis-server") or "redis-check-rdb",  # the same program
            cwd=directory, stdout=subprocess.DEVNULL) as server:
        try:
            client = redis.Redis(unix_socket_path=f"{directory}/socket")
            wait_until(client.ping, "Redis")
            client.response_callbacks.clear()
            run = client.execute_command
            run("ACL", "SETUSER", "writer", "+@all", "%W~*")
            known = {row[0].decode() for row in run("COMMAND") if b"write" in row[2]}
            return {form: WRITE if run("ACL", "DRYRUN", "writer", *Values("k/").command(form))
                    == b"OK" else BOTH for name in known & set(REDIS) for form in REDIS[name]}
        finally:
            server.kill()


class Target:
    """A node with planted secrets and the users of USERS."""

    def __init__(self, cluster, placement):
        self.node, self.prefix, self.mode = cluster.nodes[0], placement.prefix, cluster.mode
        self.values, self.has_streams = Values(self.prefix), placement.mode == "cp"
        self.channel = grpc_calls.channel(self.node)
        self.tokens = {None: None}
        api = self.node.api
        for user, access in ("nobody", None), ("reader", "read"), ("writer", "write"):
            api("user_add", user=user, password=user)
            api("role_add", role=user)
            api("user_grant", user=user, role=user)
            for prefix in (self.prefix, "leased/") if access else ():
                api("role_grant", role=user, access=access, key=prefix, end=prefix[:-1] + "0")
            self.tokens[user] = api("authenticate", user=user, password=user)["token"]
        lease = self.values.fill("<hex_lease>")
        api("lease_grant", lease=lease, ttl=3600)
        api("put", key="leased/" + SECRET, value=SECRET, lease=lease)
        self.plant()
        self.http("/api/v1/events", None, None)  # the relay learns its addresses from this stream

    def plant(self):
        lines = f"""SET string {SECRET}; SET string/leader {SECRET}; SET counter {NUMBER}
            HSET hash field {SECRET} n {NUMBER}; SADD set {SECRET}; PFADD hll {SECRET}
            ZADD zset 1 {SECRET} {NUMBER} member; JSON.SET json $ {{"n":{NUMBER},"{SECRET}":1}}
            MV.SET mv {SECRET}; FLAG.ENABLE flag; MAX.SET max {NUMBER}; MIN.SET min -{NUMBER}
            RW.ADD rw {SECRET}; BOUNDED.ADD bounded {NUMBER}; SET {SECRET} 1
            RPUSH list {SECRET} member {SECRET}"""
        commands = [(name, self.prefix + key, *rest)
                    for name, key, *rest in map(str.split, re.split("[;\n]", lines))]
        if "--max-cluster-version=1" in self.node.flags:  # lists need version 2
            commands = [words for words in commands if words[0] != "RPUSH"]
        elif self.has_streams:
            commands.append(("XADD", self.prefix + "stream", 1, SECRET, SECRET))
        self.node.pipeline([("DEL", *(self.prefix + slot for slot in KEY_SLOTS)), *commands])

    def state(self):
        """Every change to a key or a user raises one of these revisions."""
        api = self.node.api
        return ([api("get", key=key)["header"]["revision"] for key in (self.prefix, "leased/")],
                api("auth_status")["auth_revision"], api("leases")["leases"],
                [(rule["prefix"], rule["epoch"]) for rule in api("keyspaces")["keyspaces"]],
                [peer["name"] for peer in self.node.status()["peers"]])

    def redis(self, commands, user):
        return str(self.node.pipeline(commands, login=user and (user, user), check=False))

    def grpc(self, path, filled, user):
        return str(grpc_calls.call(self.channel, path, [grpc_calls.encode(path, filled)],
                                   self.tokens[user], DEADLINE))

    def http(self, path, body, user):
        """Returns only the first message of a stream."""
        connection = http.client.HTTPConnection(HOST, self.node.port, timeout=DEADLINE)
        try:
            connection.request("GET" if body is None else "POST", path,
                               None if body is None else json.dumps(body),
                               {"Authorization": self.tokens[user]} if user else {})
            reply = connection.getresponse()
            text = reply.read() if reply.length is not None else next(
                (line for line in reply if b"{" in line), b"")
            # Metrics and scripts contain the names of errors.
            quotes_errors = body is None and reply.status == 200
            return DENIAL.sub("", str(text)) if quotes_errors else str(text)
        finally:
            connection.close()

    def redis_probes(self):
        forms = REDIS | {"capstan": [*REDIS["capstan"], "capstan KEYSPACE <key>", "capstan TOKEN"]}
        for name, _, flags, *_ in self.node.redis("COMMAND"):
            for form in forms[name]:
                needs = REDIS_NEEDS.get(form, REDIS_NEEDS.get(name))
                if needs is None:
                    needs = READ if "readonly" in flags else redis_write_needs()[form]
                command = self.values.command(form)
                yield Probe(form, needs, functools.partial(self.redis, [command]))
                if needs == BOTH:
                    yield Probe("MULTI " + form, needs,
                                functools.partial(self.redis, [["MULTI"], command, ["EXEC"]]))

    def call_probes(self, routes):
        relay = f"/api/v1/at/{self.mode}/{self.node}/"
        covered = {("POST", "/api/v1/kv"), ("POST", "/api/v1/at/{mode}/{node}/{path}")}

        def over_http(path, body, needs):
            return Probe(f"{path} {body}", needs, functools.partial(self.http, path, body))

        for row in routes["ops"]:
            for form in OPS[row["op"]]:
                for path in "/api/v1/kv", relay + "kv":
                    yield over_http(path, api_body(self.values.fill(form)),
                                    call_needs(row["op"], form))
        for path in (row["path"] for row in routes["grpc"]):
            for form in GRPC[path].forms:
                needs = PUBLIC if "Health/" in path else call_needs(path.split("/")[2], form)
                filled = self.values.fill(form)
                yield Probe(f"{path} {form}", needs, functools.partial(self.grpc, path, filled))
                if gateway := GRPC[path].gateway:
                    covered.add(("POST", gateway))
                    yield over_http(gateway, gateway_body(filled), needs)
        for method, path in ((row["method"], row["path"]) for row in routes["http"]):
            if (method, path) in covered:
                continue
            if path.startswith("/api/v1/at/"):
                yield over_http(relay + "conflicts", None, READ_ALL)
            else:
                body = None if method == "GET" else {"/api/v1/lab": {"op": "show"}}[path]
                yield over_http(path.format(file="view.js", check="disk"), body, ROUTE_NEEDS[path])


def check(placement, probe, user):
    """Returns what is wrong with the reply."""
    reply, rights = probe.send(user), USERS[user]
    problems = []
    refused_for_all = any(re.search(NOT_IN_MODE[mode], reply)
                          for mode in (placement.mode, placement.cluster_mode))
    refused_for_all |= "requires cluster version" in reply
    if not refused_for_all and bool(DENIAL.search(reply)) == (probe.needs <= rights):
        problems.append("denied" if probe.needs <= rights else "not denied")
    if not READ <= probe.needs <= rights and any(leak in reply for leak in LEAKS):
        problems.append("leaked")
    return [f"{problem}: {user}: {probe.name}: {reply:.300}" for problem in problems]


def check_all(placement, flags=()):
    with Cluster.of(placement, size=1, auth=True, flags=flags) as cluster:
        target = Target(cluster, placement)
        probes = [*target.redis_probes(), *target.call_probes(target.node.json("/api/v1/routes"))]
        assert SECRET in target.redis([("GET", placement.prefix + "string")], "reader")
        pairs = [(probe, user) for probe in probes for user in USERS]

        def may_change(probe, user):
            allowed = probe.needs <= USERS[user]
            return allowed and (probe.needs == WRITE or "lease" in probe.name.lower())

        problems, before = [], target.state()
        for pair in pairs:
            if not may_change(*pair):
                problems += check(placement, *pair)
        after = target.state()
        for probe, user in pairs:
            if may_change(probe, user):
                problems += check(placement, probe, user)
                target.plant()
        assert not problems, "\n".join(["", *problems])
        assert_equal(after, before)


@case(PLACEMENTS, sample=lambda placement: not placement.is_keyspace)
def every_request_needs_its_permission(placement):
    check_all(placement)


@case(PLACEMENTS[:1], sample=lambda _: False)
def the_same_during_a_rolling_upgrade(placement):
    check_all(placement, ["--max-cluster-version=1"])


@case(["cp", "ap"])
def public_routes_hide_keyspace_prefixes(mode):
    placement = Placement("secret", mode, "ap", SECRET + "/", True)
    with Cluster.of(placement, size=1, auth=True) as cluster:
        target = Target(cluster, placement)
        target.tokens["root"] = target.node.api("authenticate", user=ROOT_LOGIN[0],
                                                password=ROOT_LOGIN[1])["token"]
        wait_until(lambda: SECRET in target.http("/api/v1/events", None, "root"))
        for path in (path for path, needs in ROUTE_NEEDS.items() if needs == PUBLIC):
            assert SECRET not in target.http(path, None, None), path


@node_case(on="cp", auth=True)
def copying_needs_read_on_the_source_and_write_on_the_target(node):
    node.api("user_add", user="user", password="user")
    node.api("role_add", role="role")
    node.api("user_grant", user="user", role="role")
    for access in "read", "write", "readwrite":
        node.api("role_grant", role="role", key=access, access=access)
    for command, allowed in {
            "COPY read write": True, "COPY write readwrite": False, "COPY read read": False,
            "RENAME readwrite write": True, "RENAME read write": False,
            "SMOVE write readwrite m": False, "PFMERGE readwrite read": True,
            "PFMERGE readwrite write": False, "SUNIONSTORE readwrite read write": False,
            "ZUNIONSTORE write 1 read": True, "ZUNIONSTORE readwrite 1 write": False,
            "SET write get EX 9": True, "ZADD write 1 incr": True, "KEYS read*": False}.items():
        reply = node.redis(*command.split(), login=("user", "user"), check=False)
        assert (isinstance(reply, Refused) and "NOPERM" in str(reply)) != allowed, command


main(jobs=2)
