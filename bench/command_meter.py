"""Measures the cases of command_cases.py on one server under Callgrind.

The keys of all cases are created and checkpointed first. Each case then has two parts:

- The foreground lasts from the first request to the last reply.
- The background lasts until the keys with a short TTL have expired, no row changes any more, the
  memtable is checkpointed, and the CP history is compacted.

The cost of an idle server is subtracted from both. The fixed cost of a checkpoint is subtracted
from the background, because a loaded server spreads it over far more requests.
"""

import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import callgrind
from clusters import metrics
from command_cases import GLOBAL, TTL_SECONDS, Case
from servers import HOST, PATIENCE, Client, Refused, Server, running
from tables import Json

CONNECTIONS = PIPELINE = 16
QUIET_SECONDS = {"ap": 0.35, "cp": 0.1, "redis": 0.1}  # AP collects tombstones every 250 ms
SWEEP_SECONDS = 1.5  # AP removes the rows of an expired key up to a second later
# Callgrind writes a profile when the server enters the handler of SLOWLOG. A request through vgdb
# would take longer than many of the cases.
MARKERS = ["--dump-before=slowlogCommand", "--dump-before=capstan::net::say_slowlog*"]
# The memory statistics of Redis and the preallocation of the WAL would hit random cases.
EXCLUDED = ["--toggle-collect=cronUpdateMemoryStats", "--toggle-collect=capstan::write_zeros*",
            "--collect-atstart=yes"]
# Callgrind counts one instruction for each byte of `rep movsb` and `rep stosb`.
NO_STRING_INSTRUCTIONS = ("GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=1000000000:"
                          "glibc.cpu.x86_rep_stosb_threshold=1000000000")


@dataclass(frozen=True)
class CommandCost:
    """Per request. All fields but `foreground` include the background work."""
    instructions: float
    foreground: float
    allocations: float
    lookups: float
    scans: float
    writes: float
    wal_bytes: float


Results = Iterator[tuple[Case, CommandCost | Refused]]


def read_reply(client: Client) -> object:
    """Returns a Refused for an error.

    A write can miss its deadline under Callgrind. A single node still applies it.
    """
    try:
        return client.read()
    except Refused as error:
        return None if str(error).startswith("UNKNOWN") else error


def call_all(client: Client, commands: Iterable[str]) -> list[object]:
    pending, replies = list(commands), list[object]()
    for batch in (pending[at:at + 256] for at in range(0, len(pending), 256)):
        client.send(*batch)
        replies += [read_reply(client) for _ in batch]
    return replies


def prepare(client: Client, kind: str, case: Case, existing: set[str]) -> bool:
    """Creates the keys of a case. Returns False if this kind of server lacks the command."""
    lacks = {"redis": "unknown command", "ap": "AP mode"}.get(kind)
    for reply in call_all(client, [*case.setup(existing), *case.warm_up()]):
        if isinstance(reply, Refused):
            if lacks and lacks in str(reply):
                return False
            raise Refused(f"{kind}: {case.form}: {reply}")
    return True


def post(port: int, route: str, body: Json) -> Json:
    with contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=PATIENCE)) as connection:
        connection.request("POST", route, json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status != 200:
            raise Refused(f"{route}: {response.read().decode()}")
        return dict(json.load(response))


def allow_ap_scripts(program: str, port: int) -> None:
    """The node refuses the change until it has created a Raft log, which Callgrind slows down."""
    deadline = time.monotonic() + PATIENCE
    command = [program, "keyspace", "set", "--default", "--scripts=write",
               f"--endpoints={HOST}:{port}"]
    while (done := subprocess.run(command, capture_output=True, text=True)).returncode != 0:
        if time.monotonic() > deadline:
            raise Refused(done.stderr)
        time.sleep(1)


class Meter:
    def __init__(self, kind: str, server: Server, directory: Path, kept: Path | None) -> None:
        self.kind, self.server, self.directory, self.kept = kind, server, directory, kept
        self.control = Client(server.port)
        self.clients = [Client(server.port) for _ in range(CONNECTIONS)]
        self.marker_cost = self.tick_cost = 0
        self.fixed_cost = Counter[str]()
        self.compacted = ""
        self.wake_connections()

    def wake_connections(self) -> None:
        """A server frees the buffers of an idle connection, and closes one that was never used."""
        self.send(["PING"] * CONNECTIONS * PIPELINE)

    def instrument(self, state: str) -> None:
        subprocess.run(["vgdb", f"--pid={self.server.pid}", "instrumentation", state], check=True,
                       capture_output=True)

    def mark(self, name: str = "") -> Counter[str]:
        """Returns the events since the previous mark. A profile with a name can be kept."""
        self.control.call("SLOWLOG LEN")
        events = Counter[str]()
        for profile in self.directory.glob("profile.*"):
            events += callgrind.count_events(profile.read_text())
            if name and self.kept:
                shutil.copy(profile, self.kept / f"{self.kind}-{name}{profile.suffix}")
            profile.unlink()
        if not events:
            raise ValueError(f"{self.kind} wrote no profile; the program must not be stripped")
        return events - Counter(instructions=self.marker_cost + self.tick_cost * events["ticks"])

    def wait(self, seconds: float, name: str = "") -> Counter[str]:
        time.sleep(seconds)
        return self.mark(name)

    def checkpoint(self) -> None:
        """Returns after a compaction, but before any other checkpoint has ended."""
        port = self.server.port
        if self.kind == "cp":
            revision = post(port, "/v3/kv/range", {"key": "AA=="})["header"]["revision"]
            if revision != self.compacted:
                self.compacted = revision
                post(port, "/api/v1/kv", {"op": "compact", "revision": int(revision),
                                          "physical": True, "timeout_micros": PATIENCE * 10**6})
                return
        if self.kind != "redis":
            post(port, "/v3/maintenance/defragment", {})

    def background(self, expires: bool, name: str = "") -> Counter[str]:
        events = self.wait(TTL_SECONDS + SWEEP_SECONDS, name) if expires else Counter[str]()
        if self.kind == "redis":
            return events
        deadline = time.monotonic() + PATIENCE
        while (step := self.wait(QUIET_SECONDS[self.kind], name))["writes"]:
            events += step
            if time.monotonic() > deadline:
                raise TimeoutError(f"{self.kind} still writes rows after {PATIENCE} s")
        events += step
        self.checkpoint()
        events += self.wait(0.05, name)
        while events["checkpoints_ended"] < events["checkpoints_begun"]:
            events += self.wait(0.1, name)
            if time.monotonic() > deadline:
                raise TimeoutError(f"{self.kind} ended no checkpoint within {PATIENCE} s")
        return events

    def calibrate(self) -> None:
        self.marker_cost = self.tick_cost = 0
        self.background(expires=True)
        short, long = (min((self.wait(seconds) for _ in range(3)),
                           key=lambda events: events["instructions"]) for seconds in (0, 1))
        self.tick_cost = max(0, (long["instructions"] - short["instructions"])
                             // max(1, long["ticks"] - short["ticks"]))
        self.marker_cost = max(0, short["instructions"] - self.tick_cost * short["ticks"])
        samples = []
        for number in range(3):
            self.control.call(f"SET ready {number}")
            self.mark()
            samples.append(self.background(expires=False))
        self.fixed_cost = min(samples, key=lambda events: events["instructions"])

    def wal_bytes(self) -> float:
        if self.kind != "redis":
            return metrics(self.server.port)["capstan_wal_written_bytes_total"]
        info = str(self.control.call("INFO persistence"))
        return float(re.findall(r"aof_current_size:(\d+)", info)[0])

    def send(self, requests: Sequence[str]) -> Refused | None:
        """Returns the first error. The server is stopped while the requests arrive, so that its
        batches are reproducible."""
        batches = [requests[at:at + PIPELINE] for at in range(0, len(requests), PIPELINE)]
        assert len(batches) <= len(self.clients)
        os.kill(self.server.pid, signal.SIGSTOP)
        for client, batch in zip(self.clients, batches):
            client.send(*batch)
        os.kill(self.server.pid, signal.SIGCONT)
        replies = [read_reply(client) for client, batch in zip(self.clients, batches)
                   for _ in batch]
        return next((reply for reply in replies if isinstance(reply, Refused)), None)

    def cost(self, case: Case) -> CommandCost | Refused:
        name = re.sub(r"\W+", "-", f"{case.form} {case.size.name}")
        requests = case.requests()
        wal_before = self.wal_bytes() if case.writes else 0
        self.wake_connections()
        self.mark()
        error = self.send(requests)
        total = foreground = self.mark(name)
        if case.writes or foreground["writes"]:
            background = self.background("<ttl>" in case.form, f"{name}-background")
            total = foreground + (background - self.fixed_cost)
        wal = self.wal_bytes() - wal_before if case.writes else 0
        return error or CommandCost(*(count / len(requests) for count in (
            total["instructions"], foreground["instructions"], total["allocations"],
            total["lookups"], total["scans"], total["writes"], wal)))

    def costs(self, program: str, cases: Sequence[Case]) -> Results:
        """Omits the cases that the server does not support."""
        if alone := [case for case in cases if case.table == GLOBAL]:
            self.instrument("on")
            self.calibrate()
            for case in alone:
                prepare(self.control, self.kind, case, set())
                self.background(expires=False)
                yield case, self.cost(case)
                self.control.call("FLUSHALL")
            self.instrument("off")
        # AP scripts come last, because their setting adds a Raft group to the node.
        scripts = [case for case in cases
                   if self.kind == "ap" and case.writes and case.command.startswith("eval")]
        if others := [case for case in cases if case not in alone + scripts]:
            yield from self.costs_together(others)
        if scripts:
            allow_ap_scripts(program, self.server.port)
            yield from self.costs_together(scripts)

    def costs_together(self, cases: Sequence[Case]) -> Results:
        existing: set[str] = set()
        supported = [case for case in cases if prepare(self.control, self.kind, case, existing)]
        self.checkpoint()
        self.instrument("on")
        self.calibrate()
        for case in supported:
            yield case, self.cost(case)
        self.instrument("off")


@contextlib.contextmanager
def metered(kind: str, program: str, kept: Path | None) -> Iterator[Meter]:
    with tempfile.TemporaryDirectory() as directory:
        launcher = ["env", NO_STRING_INSTRUCTIONS, *callgrind.LAUNCHER, *MARKERS, *EXCLUDED,
                    "--instr-atstart=no", "--fair-sched=yes",
                    f"--callgrind-out-file={directory}/profile"]
        flags = [] if kind == "redis" else ["--scrub-interval=0"]
        if kind == "cp":
            flags.append("--election-timeout=30000")  # a leader that seems stalled steps down
        with running(kind, program, synced=True, launcher=launcher, flags=flags) as server:
            yield Meter(kind, server, Path(directory), kept)
