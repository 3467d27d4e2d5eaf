"""Runs the scenario of a whole application on Redis and on Capstan, and compares the outcomes.

A scenario receives a Store and returns a dictionary of results. Capstan must give the results that
Redis gives. It must return no error that Redis does not return for the same command, because
applications ignore many errors of a cache.
"""

import contextlib
import functools
import http.cookiejar
import json
import os
import signal
import tempfile
import urllib.error
import urllib.parse
import urllib.request
from pathlib import Path

import redis

from programs import RAFT_TIMINGS, Server
from cluster import DEADLINE, HOST, MODES, Cluster, Refused, assert_equal, case
from recorder import Recorder
from resp_wire import redis_server

FLAGS = {"cp": RAFT_TIMINGS, "ap": ["--conditions=local"]}


class Store(contextlib.ExitStack):
    """Three nodes in one mode, or one Redis server. Applications connect to the three `ports`."""

    def __init__(self, system):
        super().__init__()
        self.system, self.calls, self._cluster = system, [], None

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            self.directory = Path(stack.enter_context(
                tempfile.TemporaryDirectory(prefix="capstan-application-")))
            if self.system == "redis":
                self._servers = [stack.enter_context(redis_server())] * 3
            else:
                self._cluster = stack.enter_context(Cluster(self.system, flags=FLAGS[self.system]))
                self._servers = [node.port for node in self._cluster.nodes]
            self.ports = [stack.enter_context(Recorder(port, self.calls)).port
                          for port in self._servers]
            self.push(stack.pop_all())
        return self

    def client(self, index):
        """A redis-py client of one node. Its commands are not recorded."""
        return self.enter_context(redis.Redis(HOST, self._servers[index], socket_timeout=DEADLINE))

    def replicate(self):
        """Waits until every node can read the earlier writes, which only AP mode delays."""
        if self.system == "ap":
            self._cluster.wait_converged()

    @contextlib.contextmanager
    def partition(self):
        """Separates the first node from the others during the block. Redis is not affected."""
        if not self._cluster:
            yield
            return
        nodes = self._cluster.nodes
        self.replicate()
        self._cluster.partition(nodes[0])
        for node in nodes[:2]:
            node.redis("SADD", "sides", node.name)
        yield
        assert_equal([node.redis("SMEMBERS", "sides") for node in nodes[:2]], [["n1"], ["n2"]])
        self._cluster.heal()
        self.replicate()

    def succeeded(self, command, *parts):
        """The recorded calls without an error or a null reply, whose words contain all `parts`."""
        return [call for call in list(self.calls)
                if call.command == command and call.value is not None and not call.errors()
                and all(any(part.encode() in word for word in call.words[1:]) for part in parts)]

    def assert_used(self, *patterns):
        """Each pattern has the arguments of succeeded(), separated by spaces."""
        unused = [pattern for pattern in patterns if not self.succeeded(*pattern.split())]
        assert not unused, f"no successful call matches {unused}"

    def errors(self):
        """Maps each pair of a command and an error code to an example."""
        return {(call.command, text.split()[0]): f"{b' '.join(call.words)!r:.200}: {text:.300}"
                for call in list(self.calls) for text in call.errors()}


def _run(scenario, system):
    with Store(system) as store:
        try:
            results = scenario(store)
        except Exception as error:
            error.add_note("\n".join([f"---- error replies of {system}", *store.errors().values()]))
            raise
        assert results and store.calls, "the scenario returned no results or sent no commands"
        return results, store.errors()


_run_on_redis = functools.cache(functools.partial(_run, system="redis"))


def compared_with_redis(modes=MODES):
    """Registers the cases SCENARIO/redis and SCENARIO/MODE."""
    def register(scenario):
        @case(["redis", *modes])
        @functools.wraps(scenario)
        def compare(system):
            expected, expected_errors = _run_on_redis(scenario)
            if system == "redis":
                print(f"  results: {expected!r:.600}\n  errors: {sorted(expected_errors)}")
                return
            results, errors = _run(scenario, system)
            new = [example for kind, example in errors.items() if kind not in expected_errors]
            assert not new, "\n".join(["Redis returns none of these errors:", *new])
            assert_equal(results.keys(), expected.keys())
            for name in expected:
                assert_equal({name: results[name]}, {name: expected[name]})
        return scenario
    return register


class Application(Server):
    """A server whose child processes end with it."""

    stop_signal = signal.SIGTERM  # lets it stop its children if the suite is killed

    def __exit__(self, *exception):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        super().__exit__(*exception)


class Browser:
    """An HTTP client with cookies, which it sends to every port. It uses no proxy."""

    def __init__(self, headers=None):
        self.cookies = http.cookiejar.CookieJar()
        self._headers = headers or {}
        self._opener = urllib.request.build_opener(
            urllib.request.ProxyHandler({}), urllib.request.HTTPCookieProcessor(self.cookies))

    def text(self, port, path, form=None, body=None, headers=None):
        """Posts a `form` or a `body`, if there is one. Raises Refused for an error status."""
        data = urllib.parse.urlencode(form).encode() if form else body
        request = urllib.request.Request(f"http://{HOST}:{port}{path}", data,
                                         self._headers | (headers or {}))
        try:
            with self._opener.open(request, timeout=DEADLINE) as response:
                return response.read().decode()
        except urllib.error.HTTPError as error:
            text = error.read().decode(errors="replace")
            raise Refused(f"{path}: HTTP {error.code} {text:.1000}") from None

    def json(self, *arguments, **keywords):
        return json.loads(self.text(*arguments, **keywords) or "null")
