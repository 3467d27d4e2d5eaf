"""Sends reads and writes to one node over TLS, and classifies their outcomes."""

import contextlib
import http.client
import json
import math
import types

import resp_wire
from cluster import CALL_ERRORS, Refused
from write_model import ACKNOWLEDGED, FAILED, UNKNOWN, Violation

PORT, TIMEOUT = 2379, 20
LOGIN = "app", "rabbit"
ERRORS = {"CLUSTERDOWN": FAILED, "TRYAGAIN": FAILED, "STALE": FAILED, "UNKNOWN": UNKNOWN}
READS = {"string": [("GET",)], "counter": [("GET",)], "queue": [("LRANGE", 0, -1)],
         "board": [("ZRANGE", 0, -1, "WITHSCORES")], "session": [("HGETALL",), ("PEXPIRETIME",)],
         "stream": [("XRANGE", "-", "+")], "cached": [("GET",)]}
# Each argument is a command without its key.
SCRIPT = """
local replies = {}
for number, text in ipairs(ARGV) do
  local command = cjson.decode(text)
  replies[number] = redis.call(table.remove(command, 1), KEYS[1], unpack(command))
end
return replies
"""


def get(host, tls, path):
    with contextlib.closing(
            http.client.HTTPSConnection(host.ip, PORT, timeout=TIMEOUT, context=tls)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        text = response.read().decode()
    if response.status != 200:
        raise Refused(f"{host}: {response.status} {text}")
    return text


def _decode(reply):
    kind, value = reply
    if kind == b"-":
        text = value.decode()
        raise Refused(text) if text.split()[0] in ERRORS else Violation(f"unexpected error: {text}")
    if isinstance(value, list):
        return [_decode(item) for item in value]
    return None if value is None else int(value) if kind == b":" else value.decode()


class Redis:
    def __init__(self, host, tls, login=LOGIN, session=None):
        """`session` holds the token that the connections of one client share."""
        self._connection = resp_wire.Connection(PORT, host.ip, tls, TIMEOUT)
        self.close = self._connection.close
        self.broken, self._session = False, session
        self.call(("AUTH", *login), *([("CAPSTAN", "CONSISTENCY", "session")] if session else []))

    def call(self, *commands):
        try:
            replies = self._connection.pipeline([[str(x).encode() for x in command]
                                                 for command in commands])
        except OSError:
            self.broken = True
            raise
        return [_decode(reply) for reply in replies]

    def _transact(self, key, commands, *after, as_script=False):
        """Returns the list of the commands' replies, followed by the replies to `after`."""
        if as_script:
            texts = [json.dumps([str(word) for word in command]) for command in commands]
            return self.call(("EVAL", SCRIPT, 1, key.name, *texts), *after)
        commands = [(name, key.name, *arguments) for name, *arguments in commands]
        if len(commands) > 1:
            return self.call(("MULTI",), *commands, ("EXEC",), *after)[len(commands) + 1:]
        reply, *others = self.call(*commands, *after)
        return [reply], *others

    def read(self, key):
        """Returns the value and the deadline in the form of the model."""
        value, *deadline = self._transact(key, READS[key.kind])[0]
        if key.kind == "stream":
            value = [(entry, text) for entry, (_, text) in value]
        if key.kind in ("board", "session"):
            value = sorted(zip(value[::2], value[1::2]))
        if isinstance(value, list):
            value = tuple(value) or None
        return value, deadline[0] if deadline and deadline[0] >= 0 else math.inf

    def write(self, key, commands, as_script=False):
        """Returns the outcome, and the replies or the error."""
        try:
            replies, (_, outcome, *_) = self._transact(key, commands, ("CAPSTAN", "OUTCOME"),
                                                       as_script=as_script)
        except Refused as error:
            return ERRORS[str(error).split()[0]], str(error)
        except OSError as error:
            return UNKNOWN, repr(error)
        if outcome not in ACKNOWLEDGED:
            raise Violation(f"{key.name}: {commands} returned {replies}, but was {outcome}")
        if self._session:
            try:
                self._session.token, = self.call(("CAPSTAN", "TOKEN"))
            except CALL_ERRORS as error:  # without the token, another node need not show the write
                return UNKNOWN, repr(error)
        return outcome, replies


class Http:
    """Updates a key on the condition that its revision is that of the last read."""

    def __init__(self, host, tls):
        self._connection = http.client.HTTPSConnection(host.ip, PORT, timeout=TIMEOUT, context=tls)
        self.close = self._connection.close
        self.broken, self._headers, self._last_read = False, {}, None
        token = self._require(op="authenticate", user=LOGIN[0], password=LOGIN[1])["token"]
        self._headers["Authorization"] = token

    def _post(self, **request):
        try:
            self._connection.request("POST", "/api/v1/kv", json.dumps(request).encode(),
                                     self._headers)
            response = self._connection.getresponse()
            reply = json.loads(response.read())
        except CALL_ERRORS:
            self.broken = True
            raise
        if response.status not in (200, 429, 503, 504):
            raise Violation(f"unexpected error: {request} returned {response.status} {reply}")
        return reply

    def _require(self, **request):
        reply = self._post(**request)
        if reply["outcome"] not in ACKNOWLEDGED:
            raise Refused(str(reply))
        return reply

    def read(self, key):
        found = self._require(op="get", key=key.name)["kvs"]
        self._last_read = (found[0]["value"], found[0]["mod_revision"]) if found else (None, 0)
        return self._last_read[0], math.inf

    def write(self, key, commands):
        """A CAS that expects another value than the last read compares another revision."""
        ((_, expected, text),), (value, revision) = commands, self._last_read
        compare = {"key": key.name, "target": "mod", "result": "=",
                   "number": revision if expected == value else abs(revision - 1)}
        try:
            reply = self._post(op="txn", compare=[compare],
                               success=[{"op": "put", "key": key.name, "value": text}])
        except CALL_ERRORS as error:
            return UNKNOWN, repr(error)
        return reply["outcome"], [reply["succeeded"]] if reply["outcome"] in ACKNOWLEDGED else reply


class Pool:
    """The connections of one thread. Like a load balancer, it opens them only to ready nodes."""

    def __init__(self, tls, has_session=False):
        self._tls, self._open = tls, {}
        self._session = types.SimpleNamespace(token=None) if has_session else None

    def connection(self, host, key):
        protocol = Http if key.kind == "object" else Redis
        if (host, protocol) in self._open and self._open[host, protocol].broken:
            self._open.pop((host, protocol)).close()
        if (host, protocol) not in self._open:
            get(host, self._tls, "/readyz")
            self._open[host, protocol] = (Http(host, self._tls) if protocol is Http
                                          else Redis(host, self._tls, session=self._session))
        if self._session and self._session.token:
            self._open[host, protocol].call(("CAPSTAN", "AFTER", self._session.token))
        return self._open[host, protocol]

    def close(self):
        for connection in self._open.values():
            connection.close()
