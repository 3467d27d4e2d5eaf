"""Writes Kubernetes objects in a known order, and checks lists and watches against that order."""

import contextlib
import itertools
import json
import socket
import threading
import time
from dataclasses import dataclass

from kube_api import ApiError, accepted, watch_events
from cluster import CALL_ERRORS, DEADLINE, assert_equal, wait_until

GONE = 410  # the requested resource version is no longer available

BOOKMARKS = {"allowWatchBookmarks": "true"}
WATCH_FORMS = {
    "most recent": {},
    "most recent with bookmarks": BOOKMARKS,
    "any version": BOOKMARKS | {"resourceVersion": 0},
    "initial events": BOOKMARKS | {"sendInitialEvents": "true",
                                   "resourceVersionMatch": "NotOlderThan"},
    "after a list": None,
}


def version_of(item):
    return int(item["metadata"]["resourceVersion"])


def event_of(kind, item):
    """The reply to a delete has no resource version, so the model has none for that event."""
    metadata = item["metadata"]
    contents = None if kind == "DELETED" else (version_of(item), metadata["annotations"]["value"])
    return kind, metadata["name"], contents


def state_of(items):
    state = frozenset(event_of("ADDED", item)[1:] for item in items)
    assert_equal(len(state), len(items))
    return state


@dataclass(frozen=True)
class Resource:
    path: str
    api_version: str
    kind: str
    cached: bool = True


class History:
    """The only writer of one resource. states[i] holds the objects after the first i events."""

    def __init__(self, resource):
        self.resource = resource
        self.events, self.states = [], [frozenset()]
        self.retries = 0
        self._numbers = itertools.count()
        self._deletable = None

    def advance(self, api):
        """Creates and updates an object, and may delete the previous one. No state recurs."""
        number = next(self._numbers)
        name, retries = f"object-{number}", self.retries
        created = self._put(api, "ADDED", {"name": name, "annotations": {"value": "created"}})
        # A create with an unknown outcome could still be applied after the object's deletion.
        deletable = name if number % 2 == 0 and self.retries == retries else None
        self._put(api, "MODIFIED", created["metadata"] | {"annotations": {"value": "updated"}})
        if self._deletable:
            self._write(api, "DELETE", f"{self.resource.path}/{self._deletable}", None, 404)
            self._record(("DELETED", self._deletable, None))
        self._deletable = deletable

    def roll_back(self, length):
        del self.events[length:], self.states[length + 1:]
        self._deletable = None

    def position(self, state):
        """Returns the number of events that lead to `state`."""
        assert state in self.states, (f"{self.resource.kind}: this state never existed; it differs "
                                      f"from the latest in {sorted(state ^ self.states[-1])[:10]}")
        return self.states.index(state)

    def read(self, api, **query):
        """Returns the resource version and the state of one list."""
        reply = api.call("GET", self.resource.path, **query)
        return version_of(reply), state_of(reply["items"])

    def check_list(self, api, position=None, **query):
        """Expects the state at `position`, or the latest. Returns the list's resource version."""
        version, state = self.read(api, **query)
        expected = len(self.events) if position is None else position
        assert self.position(state) == expected, (
            f"{self.resource.kind} {query}: state {self.position(state)}, expected {expected}")
        return version

    def _put(self, api, kind, metadata):
        path = f"{self.resource.path}/{metadata['name']}"
        body = {"apiVersion": self.resource.api_version, "kind": self.resource.kind,
                "metadata": metadata}
        request = ("POST", self.resource.path) if kind == "ADDED" else ("PUT", path)
        item = (self._write(api, *request, body, 409)
                or wait_until(lambda: api.call("GET", path), path))
        assert_equal(item["metadata"]["annotations"], metadata["annotations"])
        self._record(event_of(kind, item))
        return item

    def _write(self, api, method, path, body, code_if_applied):
        """Repeats a conditional write. Returns None if an unacknowledged attempt was applied."""
        deadline = time.monotonic() + DEADLINE
        for attempt in itertools.count():
            try:
                return api.call(method, path, body)
            except ApiError as error:
                if attempt > 0 and error.code == code_if_applied:
                    return None
                if (error.code < 500 and error.code != 429) or time.monotonic() > deadline:
                    raise
            self.retries += 1
            time.sleep(0.1)

    def _record(self, event):
        _, name, contents = event
        others = {entry for entry in self.states[-1] if entry[0] != name}
        self.states.append(frozenset(others | ({(name, contents)} if contents else set())))
        self.events.append(event)


class Loop(threading.Thread):
    """A context manager that repeats step() in a thread. Leaving it raises the thread's error."""

    def __init__(self, step, pause):
        super().__init__(daemon=True)
        self._step, self._pause = step, pause
        self._stopping, self._error = threading.Event(), None

    def run(self):
        try:
            while not self._stopping.wait(self._pause):
                self._step()
        except Exception as error:
            self._error = error

    def interrupt(self):
        """Ends a step that blocks."""

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self._stopping.set()
        while self.is_alive():
            self.interrupt()
            self.join(0.05)
        if self._error:
            raise self._error


class Lister(Loop):
    """Lists during faults. A list that succeeds must contain every write acknowledged before it."""

    def __init__(self, api, history):
        super().__init__(self._list, pause=0.5)
        self._api, self._history = api, history
        self.lists = []

    def _list(self):
        acknowledged = len(self._history.events)
        with contextlib.suppress(ApiError):
            self.lists.append((acknowledged, self._history.read(self._api)[1]))

    def check(self):
        assert self.lists, "no list succeeded"
        for acknowledged, state in self.lists:
            position = self._history.position(state)
            assert position >= acknowledged, f"a list had {position} of {acknowledged} writes"


class Watcher(Loop):
    """Resumes a broken watch at its last resource version, as an informer does.

    Create it while the resource has no writes.
    """

    def __init__(self, api, history, form):
        super().__init__(self._watch, pause=0.1)
        self._api, self._history = api, history
        self.name = f"the watch of {history.resource.kind} ({form})"
        self.expired = False  # by 410 Gone
        self._start = len(history.events)
        self._events, self._versions = [], []  # after the initial events
        self._socket = self._stream = self._last_error = None
        query = WATCH_FORMS[form]
        self._options = BOOKMARKS if query and "allowWatchBookmarks" in query else {}
        if query is not None:
            self._open(**query)
            self._check_initial_events(ends_with_bookmark="sendInitialEvents" in query)
        # This list must follow the other forms' start, because it brings the cache up to date.
        self._version = history.check_list(api)

    def interrupt(self):
        if self._socket:
            with contextlib.suppress(OSError):
                socket.socket.shutdown(self._socket, socket.SHUT_RDWR)  # keeps the TLS state

    def check(self, caches_may_expire=False):
        """Expects every event since the start, once and in order, up to a permitted expiry."""
        expected = self._history.events[self._start:]

        def caught_up():
            assert len(self._events) >= len(expected), (
                f"{len(self._events)} of {len(expected)} events; last error: {self._last_error}")
            return True
        wait_until(lambda: self._error or self.expired or caught_up(), f"{self.name} to catch up")
        if self.expired:
            assert caches_may_expire and self._history.resource.cached, (
                f"{self.name} ended: {self._last_error}")
            expected = expected[:len(self._events)]
        for actual, event in itertools.zip_longest(self._events, expected):
            assert actual == event, f"{self.name} delivered {actual}, expected {event}"
        assert_equal(self._versions, sorted(set(self._versions)))

    def _open(self, **query):
        connection = self._api.send("GET", self._history.resource.path, watch=1, **query)
        self._socket = connection.sock
        self._stream = watch_events(connection, accepted(connection))

    def _check_initial_events(self, ends_with_bookmark):
        initial = list(itertools.islice(self._stream, len(self._history.states[-1])))
        assert_equal({kind for kind, _ in initial}, {"ADDED"})
        assert_equal(self._history.position(state_of([item for _, item in initial])), self._start)
        if ends_with_bookmark:
            kind, item = next(self._stream)
            assert_equal((kind, item["metadata"].get("annotations")),
                         ("BOOKMARK", {"k8s.io/initial-events-end": "true"}))

    def _watch(self):
        if self.expired:
            return
        try:
            if self._stream is None:
                self._open(resourceVersion=self._version, **self._options)
            for kind, item in self._stream:
                self._version = version_of(item)
                if kind != "BOOKMARK":
                    self._versions.append(self._version)
                    self._events.append(event_of(kind, item))
        except (json.JSONDecodeError, *CALL_ERRORS) as error:  # interrupt() can cut a line
            self._last_error = error
            self.expired = isinstance(error, ApiError) and error.code == GONE
        self._stream = None
