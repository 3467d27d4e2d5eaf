"""Well-formed request templates for every Redis command, JSON operation and gRPC method.

A template has typed slots such as <hash> or <count>. A Values object fills them, so the same
templates give ordinary requests and extreme ones. Tests walk the server's own tables (`COMMAND`
and /api/v1/routes) and fail on an entry that has no template here.
"""

import base64
import re
from collections import defaultdict
from dataclasses import dataclass

from list_samples import LIST_FORMS

KEY_SLOTS = ("string", "counter", "hash", "set", "zset", "hll", "json", "mv", "flag", "max", "min",
             "rw", "bounded", "list", "stream", "target")

# Braces enclose arguments that may repeat. "#" is the number of repeats of the next such group.
_REDIS_FORMS = """
get|getdel|getex|strlen <string>
set|setnx|getset|append <string> <value>
set <string> <value> GET
set <string> <value> XX KEEPTTL
set <string> <value> EX <ttl>
setex|psetex <string> <ttl> <value>
getex <string> PX <ttl>
getex <string> PERSIST
getrange|substr <string> <start> <stop>
setrange <string> <start> <value>
setbit <string> <count> 1
getbit <string> <count>
bitcount <string> <start> <stop> BIT
bitpos <string> 1 <start> <stop>
bitop XOR <target> {<string>}
bitfield <string> OVERFLOW SAT {INCRBY i8 <count> <number>}
bitfield_ro <string> {GET u8 <count>}
mget {<string>}
mset|msetnx {<string> <value>}
incr|decr <counter>
incrby|decrby <counter> <number>
incrbyfloat <counter> <float>
del|unlink|exists|touch|watch {<key>}
type|ttl|pttl|expiretime|pexpiretime|persist <key>
expire|pexpire <key> <ttl>
expire <key> <ttl> GT
expireat <key> <time>
pexpireat <key> <time_ms>
rename|renamenx|copy <key> <target>
copy <key> <target> REPLACE
keys <key_pattern>
scan <cursor> MATCH <key_pattern> COUNT <count>
scan <cursor> TYPE hash
hset|hmset <hash> {<field> <value>}
hsetnx <hash> <field> <value>
hget|hexists|hstrlen <hash> <field>
hmget|hdel <hash> {<field>}
hgetall|hkeys|hvals|hlen|hrandfield <hash>
hrandfield <hash> <count> WITHVALUES
hincrby <hash> <numeric_field> <number>
hincrbyfloat <hash> <numeric_field> <float>
hscan <hash> <cursor> MATCH <pattern> COUNT <count>
sadd|srem|smismember <set> {<member>}
sismember <set> <member>
smembers|scard|spop|srandmember <set>
spop|srandmember <set> <count>
sinter|sunion|sdiff {<set>}
sinterstore|sunionstore|sdiffstore <target> {<set>}
sintercard # {<set>} LIMIT <count>
smove <set> <target> <member>
sscan <set> <cursor> MATCH <pattern> COUNT <count>
zadd <zset> {<float> <member>}
zadd <zset> INCR <float> <member>
zadd <zset> GT CH {<float> <member>}
zincrby <zset> <float> <member>
zrem|zmscore <zset> {<member>}
zscore|zrank|zrevrank <zset> <member>
zcard|zpopmin|zpopmax|zrandmember <zset>
zpopmin|zpopmax <zset> <count>
zrandmember <zset> <count> WITHSCORES
zrange|zrevrange <zset> <start> <stop> WITHSCORES
zrange <zset> +inf -inf BYSCORE REV LIMIT <start> <count>
zremrangebyrank <zset> <start> <stop>
zcount|zremrangebyscore <zset> -inf <float>
zrangebyscore <zset> -inf <float> LIMIT <start> <count>
zrevrangebyscore <zset> <float> -inf LIMIT <start> <count>
zlexcount|zremrangebylex <zset> - +
zrangebylex <zset> - + LIMIT <start> <count>
zrevrangebylex <zset> + - LIMIT <start> <count>
zunion|zinter|zdiff # {<zset>} WITHSCORES
zunion|zinter 2 <zset> <zset> WEIGHTS <float> <float>
zunionstore|zinterstore|zdiffstore <target> # {<zset>}
zintercard # {<zset>} LIMIT <count>
zscan <zset> <cursor> MATCH <pattern> COUNT <count>
pfadd <hll> {<member>}
pfcount {<hll>}
pfmerge <target> {<hll>}
json.set|json.merge <json> <path> <document>
json.get <json> {<path>}
json.mget {<json>} <path>
json.del|json.forget|json.clear|json.type|json.objkeys|json.objlen <json> <path>
json.numincrby <json> $.n <float>
mv.get <mv>
mv.set <mv> <value>
flag.enable|flag.disable|flag.get <flag>
max.set <max> <number>
max.get <max>
min.set <min> <number>
min.get <min>
rw.add|rw.rem <rw> {<member>}
rw.has <rw> <member>
rw.clear|rw.members|rw.card <rw>
bounded.add|bounded.take <bounded> <number>
bounded.get <bounded>
xadd <stream> * {<field> <value>}
xadd <stream> MAXLEN ~ <count> * <field> <value>
xlen <stream>
xrange <stream> <start> + COUNT <count>
xrevrange <stream> + - COUNT <count>
xread COUNT <count> BLOCK 1 STREAMS <stream> <start>
xdel <stream> {<number>}
xtrim <stream> MINID <start>
xsetid <stream> <time_ms> ENTRIESADDED <count>
xgroup CREATE <stream> <name> 0 MKSTREAM ENTRIESREAD <count>
xgroup DELCONSUMER <stream> <name> <member>
xreadgroup GROUP <name> <member> COUNT <count> STREAMS <stream> >
xack <stream> <name> {<number>}
xpending <stream> <name> IDLE <number> - + <count>
xclaim <stream> <name> <member> <number> {<number>} FORCE IDLE <number> RETRYCOUNT <count>
xautoclaim <stream> <name> <member> <number> 0 COUNT <count>
xinfo STREAM <stream> FULL COUNT <count>
eval return(redis.call('append',KEYS[1],ARGV[1]:rep(ARGV[2]))) 1 <string> <value> <count>
eval_ro return(redis.call('hgetall',KEYS[1])) # {<hash>}
eval_ro return(cmsgpack.pack(cjson.decode(ARGV[1]))) 1 <string> <document>
evalsha|evalsha_ro <name> 0
script LOAD <value>
script FLUSH
multi|exec|discard|unwatch|quit|reset|time|dbsize|info|command|ping|hello
subscribe|psubscribe|unsubscribe|punsubscribe {<channel>}
subscribe|ssubscribe|sunsubscribe {<string>}
psubscribe {<key_pattern>}
publish|spublish <string> <value>
pubsub NUMSUB {<string>}
pubsub CHANNELS <pattern>
role
sentinel SENTINELS <name>
client LIST ID {<count>}
client KILL ADDR <name>
auth <user> <password>
hello 2 SETNAME <name>
ping|echo <value>
select <start>
client SETNAME <name>
client GETNAME
command DOCS {get}
config GET {<pattern>}
info {all}
flushdb|flushall ASYNC
memory USAGE <key> SAMPLES <count>
slowlog GET <count>
latency LATEST
wait <count> 1
capstan OUTCOME
capstan EXPLAIN <key>
"""

REDIS = defaultdict(list)  # from the command's name to its forms
for _line in _REDIS_FORMS.strip().splitlines() + LIST_FORMS.strip().splitlines():
    _names, _, _arguments = _line.partition(" ")
    for _name in _names.split("|"):
        REDIS[_name].append(f"{_name} {_arguments}".strip())
REDIS = dict(REDIS)


def _table(*rows):
    return {name: list(forms) for names, *forms in rows for name in names.split()}


# In the templates below, the elements of a list may repeat.
_RANGE = {"key": "<prefix>", "end": "<prefix_end>"}
_PUT = {"key": "<string>", "value": "<value>"}
_OPS = _table(
    ("put", _PUT, _PUT | {"prev_kv": True}, _PUT | {"lease": "<hex_lease>"}),
    ("get range", {"key": "<string>"}, _RANGE, _RANGE | {"serializable": True},
     _RANGE | {"limit": "<count>", "order": "descend", "sort": "value"},
     _RANGE | {"revision": "<revision>", "keys_only": True}),
    ("delete", {"key": "<string>"}, _RANGE | {"prev_kv": True}),
    ("txn", {"success": [{"op": "put"} | _PUT]}, {"success": [{"op": "get"} | _RANGE]},
     {"compare": [_RANGE | {"target": "value", "result": "=", "value": "<value>"}],
      "failure": [{"op": "put", "key": "<target>", "value": "<value>"},
                  {"op": "txn", "success": [{"op": "get"} | _RANGE]}]},
     {"in_order": True, "success": [{"op": "command", "args": ("hgetall", "<hash>")}]}),
    ("lease_grant", {"ttl": "<ttl>"}),
    ("lease_keep_alive lease_revoke", {"lease": "<hex_lease>"}),
    ("lease_time_to_live", {"lease": "<hex_lease>", "keys": True}),
    ("leases episodes defragment keyspaces auth_enable auth_disable auth_status", {}),
    ("user_list role_list", {}),
    ("outcome", {"of_request": "<name>"}),
    ("explain", {"key": "<key>"}),
    ("fates", {"writes": [{"node": "<hex_id>", "incarnation": 1, "after": "<start>",
                           "upto": "<count>"}]}),
    ("import", {}, {"import_id": "<hex_id>", "number": "<count>", "bytes": "<value>"}),
    ("compact hash", {"revision": "<revision>"}),
    ("move_leader", {"target": "<hex_id>"}),
    ("alarm", {"action": "list"}, {"action": "clear", "member": "<hex_id>", "alarm": "NOSPACE"}),
    ("member_add", {"peer": "<peer>", "learner": True}),
    ("member_remove member_promote", {"member": "<hex_id>"}),
    ("member_update", {"member": "<hex_id>", "peer": "<peer>"}),
    ("keyspace_create", {"prefix": "<keyspace>", "mode": "ap"}),
    ("keyspace_configure", {"prefix": "<keyspace>", "consistency": "default"}),
    ("keyspace_switch keyspace_obstacles", {"prefix": "<keyspace>", "mode": "cp"},
     {"prefix": "<keyspace>", "mode": "cp", "without": ["<hex_id>"]}),
    ("keyspace_drop keyspace_certificates keyspace_orphans keyspace_merge_orphans "
     "keyspace_drop_orphans", {"prefix": "<keyspace>"}),
    ("authenticate user_add user_password", {"user": "<user>", "password": "<password>"}),
    ("user_grant user_revoke", {"user": "<user>", "role": "<role>"}),
    ("user_get user_delete", {"user": "<user>"}),
    ("role_add role_get role_delete", {"role": "<role>"}),
    ("role_grant", {"role": "<role>", "key": "<string>", "access": "readwrite"}),
    ("role_revoke", {"role": "<role>", "key": "<string>"}),
)
OPS = {op: [{"op": op} | form for form in forms] for op, forms in _OPS.items()}


@dataclass(frozen=True)
class Method:
    message: str  # the full name of the request's protobuf type
    gateway: str  # the route of etcd's JSON gateway, or ""
    forms: tuple


GRPC = {}  # by the method's path


def _service(service, *rows, message_prefix=""):
    package = service.rpartition(".")[0]
    for spec, *forms in rows:
        name, route, *message = spec.split()
        GRPC[f"/{service}/{name}"] = Method(
            f"{package}.{message[0] if message else message_prefix + name}Request",
            "" if route == "-" else "/v3" + route, tuple(forms or [{}]))


_KEYS = {"key": "<prefix>", "range_end": "<prefix_end>"}
_LEADER = {"name": "<string>", "key": "<string>", "rev": "<count>", "lease": "<lease>"}
_LOGIN = {"name": "<user>", "password": "<password>"}
_service(
    "etcdserverpb.KV",
    ("Put /kv/put", _PUT, _PUT | {"prev_kv": True}, _PUT | {"lease": "<lease>"}),
    ("Range /kv/range", {"key": "<string>"}, _KEYS, _KEYS | {"serializable": True},
     _KEYS | {"limit": "<count>", "sort_order": "DESCEND", "sort_target": "VALUE"},
     _KEYS | {"revision": "<revision>", "min_mod_revision": "<count>"}),
    ("RangeStream - Range", {"key": "<string>"}, _KEYS | {"limit": "<count>"}),
    ("DeleteRange /kv/deleterange", {"key": "<string>"}, _KEYS | {"prev_kv": True}),
    ("Txn /kv/txn", {"success": [{"request_put": _PUT}]}, {"success": [{"request_range": _KEYS}]},
     {"compare": [_KEYS | {"target": "VALUE", "value": "<value>"}],
      "failure": ({"request_put": {"key": "<target>", "value": "<value>"}},
                  {"request_txn": {"success": [{"request_range": _KEYS}]}})}),
    ("Compact /kv/compaction Compaction", {"revision": "<revision>"}))
_service(
    "etcdserverpb.Watch",
    ("Watch /watch", {"create_request": _KEYS | {"start_revision": "<count>", "prev_kv": True}},
     {"create_request": {"key": "<string>", "filters": ["NODELETE"], "watch_id": "<number>"}}))
_service(
    "etcdserverpb.Lease",
    ("LeaseGrant /lease/grant", {"TTL": "<ttl>"}),
    ("LeaseRevoke /lease/revoke", {"ID": "<lease>"}),
    ("LeaseKeepAlive /lease/keepalive", {"ID": "<lease>"}),
    ("LeaseTimeToLive /lease/timetolive", {"ID": "<lease>", "keys": True}),
    ("LeaseLeases /lease/leases",))
_service(
    "etcdserverpb.Maintenance",
    ("MoveLeader /maintenance/transfer-leadership", {"targetID": "<id>"}),
    ("Alarm /maintenance/alarm", {},
     {"action": "DEACTIVATE", "memberID": "<id>", "alarm": "NOSPACE"}),
    ("Defragment /maintenance/defragment",),
    ("Hash /maintenance/hash",),
    ("HashKV /maintenance/hashkv", {"revision": "<revision>"}),
    ("Downgrade /maintenance/downgrade", {"action": "ENABLE", "version": "<name>"}),
    ("Status /maintenance/status",),
    ("Snapshot /maintenance/snapshot",))
_service(
    "etcdserverpb.Cluster",
    ("MemberAdd /cluster/member/add", {"peerURLs": ["<peer_url>"], "isLearner": True}),
    ("MemberRemove /cluster/member/remove", {"ID": "<id>"}),
    ("MemberUpdate /cluster/member/update", {"ID": "<id>", "peerURLs": ["<peer_url>"]}),
    ("MemberPromote /cluster/member/promote", {"ID": "<id>"}),
    ("MemberList /cluster/member/list",))
_service(
    "etcdserverpb.Auth",
    ("Authenticate /auth/authenticate Authenticate", _LOGIN),
    ("AuthEnable /auth/enable AuthEnable",),
    ("AuthDisable /auth/disable AuthDisable",),
    ("AuthStatus /auth/status AuthStatus",),
    ("UserAdd /auth/user/add", _LOGIN),
    ("UserGet /auth/user/get", {"name": "<user>"}),
    ("UserList /auth/user/list",),
    ("UserDelete /auth/user/delete", {"name": "<user>"}),
    ("UserChangePassword /auth/user/changepw", _LOGIN,
     {"name": "<user>", "hashedPassword": base64.b64encode(b"$2a$04$" + b"." * 53).decode()}),
    ("UserGrantRole /auth/user/grant", {"user": "<user>", "role": "<role>"}),
    ("UserRevokeRole /auth/user/revoke", {"name": "<user>", "role": "<role>"}),
    ("RoleAdd /auth/role/add", {"name": "<role>"}),
    ("RoleGet /auth/role/get", {"role": "<role>"}),
    ("RoleList /auth/role/list",),
    ("RoleDelete /auth/role/delete", {"role": "<role>"}),
    ("RoleGrantPermission /auth/role/grant",
     {"name": "<role>", "perm": {"permType": "READWRITE", "key": "<string>"}}),
    ("RoleRevokePermission /auth/role/revoke", {"role": "<role>", "key": "<string>"}),
    message_prefix="Auth")
_service(
    "v3lockpb.Lock",
    ("Lock /lock/lock", {"name": "<string>", "lease": "<lease>"}),
    ("Unlock /lock/unlock", {"key": "<string>"}))
_service(
    "v3electionpb.Election",
    ("Campaign /election/campaign", {"name": "<string>", "lease": "<lease>", "value": "<value>"}),
    ("Proclaim /election/proclaim", {"leader": _LEADER, "value": "<value>"}),
    ("Resign /election/resign", {"leader": _LEADER}),
    ("Leader /election/leader", {"name": "<string>"}),
    ("Observe /election/observe Leader", {"name": "<string>"}))
_service("grpc.health.v1.Health", ("Check - HealthCheck",), ("Watch - HealthCheck",))


class Values:
    """Fills templates with ordinary values. The key of the slot <hash> is PREFIX + "hash".

    Keyword arguments replace single slots. Keys and values are bytes; names are strings.
    """

    def __init__(self, prefix, /, **slots):
        start = prefix.encode()
        self.slots = {slot: start + slot.encode() for slot in KEY_SLOTS} | {
            "key": start + b"string", "prefix": start,
            "prefix_end": start[:-1] + bytes([start[-1] + 1]), "key_pattern": start + b"*",
            "channel": b"__keyspace@0__:" + start + b"string", "pattern": b"*", "value": b"new",
            "field": b"field", "numeric_field": b"n", "member": b"member", "path": b"$",
            "document": b'{"n":1}', "keyspace": b"sample/", "name": "sample", "user": "sample",
            "role": "sample", "password": "sample", "peer": "127.0.0.1:1",
            "peer_url": "http://127.0.0.1:1", "number": 1, "float": 1.5, "count": 2, "start": 0,
            "stop": -1, "cursor": 0, "ttl": 1_000_000, "time": 4_000_000_000, "revision": 0,
            "time_ms": 4_000_000_000_000, "lease": 0x1EA5E, "id": 0xDEAD} | slots

    def value(self, slot):
        return self.slots[slot]

    def repeats(self, make):
        """Returns a list of results of make(), one for each repeat of a group."""
        return [make()]

    def fill(self, template):
        """Fills a form of OPS or GRPC."""
        if isinstance(template, dict):
            return {name: self.fill(part) for name, part in template.items()}
        if isinstance(template, tuple):
            return [self.fill(part) for part in template]
        if isinstance(template, list):
            groups = self.repeats(lambda: self.fill(tuple(template)))
            return [part for group in groups for part in group]
        if isinstance(template, str) and template.startswith("<hex_"):
            return f"{self.value(template[5:-1]):x}"
        if isinstance(template, str) and template.startswith("<"):
            return self.value(template[1:-1])
        return template

    def command(self, form):
        """Fills a form of REDIS and returns the command's words."""
        words = []
        for counted, group, word in re.findall(r"(# )?\{(.*?)\}|(\S+)", form):
            filled = self.fill(group.split() if group else (word,))
            words += [len(filled), *filled] if counted else filled
        return words


def _map_bytes(value, convert):
    if isinstance(value, dict):
        return {name: _map_bytes(part, convert) for name, part in value.items()}
    if isinstance(value, list):
        return [_map_bytes(part, convert) for part in value]
    return convert(value) if isinstance(value, bytes) else value


def gateway_bytes(data):
    return base64.b64encode(data).decode()


def api_bytes(data):
    return data.decode() if data.isascii() else {"base64": gateway_bytes(data)}


def api_body(filled):
    """A filled form of OPS as the JSON value for /api/v1/kv."""
    return _map_bytes(filled, api_bytes)


def gateway_body(filled):
    """A filled form of GRPC as the JSON value for its gateway route."""
    return _map_bytes(filled, gateway_bytes)
