#!/usr/bin/python3
"""Measures how the cost of Redis commands depends on the size of a collection.

One redis-server, one CP node and one AP node run in turn, all without fsync. The script prints:

- the median latency of each command at two sizes, and their ratio;
- the time per job of a queue that holds one job, at the start and the end of a run. The unit is
  the time of a PING between the jobs, so that a change in the machine's speed has no effect;
- the longest wait of a concurrent PING while a large key is deleted, expires or is renamed;
- the same while a command with a small reply reads or writes a whole collection.

The exit code is 1 if a deterministic reply differs from that of Redis.
"""

import argparse
import contextlib
import statistics
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from servers import Client, Refused, running
from tables import Json, table

SERVERS = ["redis", "cp", "ap"]
BATCH = 1000  # elements per command while loading

# In these commands {n} is the size, {half} half of it, and {middle} the member at that rank.
DETERMINISTIC = [
    "ZRANK z:{n} {middle}",
    "ZREVRANK z:{n} {middle}",
    "ZCOUNT z:{n} -inf +inf",
    "ZLEXCOUNT lex:{n} - [{middle}",
    "ZRANGE z:{n} 0 9",
    "ZRANGE z:{n} -10 -1",
    "ZRANGE z:{n} {half} {half}",
    "ZRANGEBYSCORE z:{n} -inf +inf LIMIT {half} 10",
    "ZREVRANGEBYLEX lex:{n} + - LIMIT {half} 10",
    "SINTER set:{n} few",
    "SINTERCARD 2 set:{n} set:{n} LIMIT 10",
    "SDIFF few set:{n}",
    "ZINTER 2 z:{n} few",
    "ZINTERCARD 2 z:{n} lex:{n} LIMIT 10",
    "LINDEX list:{n} {half}",
    "LRANGE list:{n} -10 -1",
]
OTHERS = [
    "SRANDMEMBER set:{n}",
    "ZRANDMEMBER z:{n}",
    "PFCOUNT sketch:{n}",
    "SPOP set:{n}",
    "ZPOPMIN z:{n}",
    "ZREMRANGEBYRANK z:{n} {half} {half}",
    "LPOP list:{n}",
]
QUEUES = {
    "ZADD, ZPOPMIN": ("ZADD queue:z {job} job{job}", "ZPOPMIN queue:z"),
    "RPUSH, LPOP": ("RPUSH queue:list job{job}", "LPOP queue:list"),
}
REMOVALS = ["DEL lex:{n}", "PEXPIRE z:{n} 100", "RENAME set:{n} renamed"]
# These run once each, in this order.
LINEAR = [
    "SINTERCARD 2 set:{n} set:{n}",
    "ZINTERCARD 2 z:{n} lex:{n}",
    "LPOS list:{n} missing",
    "LINSERT list:{n} BEFORE missing new",
    "LREM list:{n} 0 missing",
    "COPY set:{n} copy REPLACE",
    "RENAME copy moved",
    "SUNIONSTORE union set:{n} few",
    "ZUNIONSTORE scores 2 z:{n} lex:{n}",
    "LTRIM list:{n} 0 0",
    "ZREMRANGEBYRANK z:{n} 1 -1",
    "SET set:{n} string",
]


@dataclass
class Results:
    """Times are in seconds, except those of queues. A refused command has no entry."""
    latencies: dict[str, tuple[float, float]] = field(default_factory=dict)
    queues: dict[str, tuple[float, float]] = field(default_factory=dict)
    pauses: dict[str, tuple[float, float]] = field(default_factory=dict)
    replies: dict[str, object] = field(default_factory=dict)


@contextlib.contextmanager
def reporting_refusal(what: str) -> Iterator[None]:
    try:
        yield
    except Refused as refusal:
        print(f"  {what}: {refusal}", file=sys.stderr)


def member(rank: int) -> str:
    return f"m{rank:08}"


def for_size(template: str, size: int) -> str:
    return template.format(n=size, half=size // 2, middle=member(size // 2))


def load(client: Client, size: int) -> None:
    def fill(command: str, element: Callable[[int], str]) -> None:
        with reporting_refusal(command):
            for first in range(0, size, BATCH):
                ranks = range(first, min(first + BATCH, size))
                client.call(f"{command}:{size} " + " ".join(map(element, ranks)))

    fill("ZADD z", lambda rank: f"{rank} {member(rank)}")
    fill("ZADD lex", lambda rank: f"0 {member(rank)}")
    for command in ("SADD set", "RPUSH list", "PFADD sketch"):
        fill(command, member)


def median_latencies(client: Client, small: str, large: str) -> tuple[float, float]:
    """Alternates the commands, so that both meet the same load on the machine."""
    pairs: list[tuple[float, float]] = []
    deadline = time.monotonic() + 0.5
    while len(pairs) < 3 or (len(pairs) < 101 and time.monotonic() < deadline):
        pairs.append((client.seconds(small), client.seconds(large)))
    return statistics.median(p[0] for p in pairs), statistics.median(p[1] for p in pairs)


def queue_times(client: Client, push: str, pop: str, jobs: int) -> tuple[float, float]:
    """Returns the median PINGs per job in the first and the last tenth of the run."""
    times = [client.seconds(push.format(job=job), pop) / client.seconds("PING")
             for job in range(jobs)]
    tenth = max(jobs // 10, 1)
    return statistics.median(times[:tenth]), statistics.median(times[-tenth:])


def longest_ping(port: int, command: str, watch_seconds: float) -> tuple[float, float]:
    """Returns the command's latency and the longest PING, which includes background work."""
    client, pinger = Client(port), Client(port)
    waits = [pinger.seconds("PING")]
    over = threading.Event()

    def ping() -> None:
        while not over.wait(0.001):
            waits.append(pinger.seconds("PING"))

    thread = threading.Thread(target=ping)
    thread.start()
    try:
        latency = client.seconds(command)
        time.sleep(watch_seconds)
    finally:
        over.set()
        thread.join()
    return latency, max(waits)


def measure(port: int, options: argparse.Namespace) -> Results:
    results = Results()
    client = Client(port)
    sizes = (options.small, options.large)
    for name, (push, pop) in QUEUES.items():
        with reporting_refusal(name):
            results.queues[name] = queue_times(client, push, pop, options.jobs)
    client.call(f"SADD few {member(1)} other")
    for size in sizes:
        load(client, size)
    for template in DETERMINISTIC + OTHERS:
        small, large = (for_size(template, size) for size in sizes)
        with reporting_refusal(large):
            if template in DETERMINISTIC:
                results.replies[template] = [client.call(small), client.call(large)]
            results.latencies[template] = median_latencies(client, small, large)
    load(client, options.linear)
    for templates, size, watch in ((LINEAR, options.linear, options.watch / 4),
                                   (REMOVALS, options.large, options.watch)):
        for template in templates:
            command = for_size(template, size)
            with reporting_refusal(command):
                results.pauses[template] = longest_ping(port, command, watch)
    return results


def print_table(title: str, rows: Sequence[str], columns: Sequence[dict[str, tuple[float, float]]],
                cell: Callable[[float, float], str]) -> None:
    print(f"\n| {title} | {' | '.join(SERVERS)} |\n|-|{'-|' * len(SERVERS)}")
    for row in rows:
        cells = [cell(*column[row]) if row in column else "refused" for column in columns]
        name = row.replace(":{n}", "").format(half="N/2", middle="MIDDLE")
        print(f"| `{name}` | {' | '.join(cells)} |")


def with_ratio(before: float, after: float) -> str:
    return f"{before * 1e6:,.0f} / {after * 1e6:,.0f} ({after / before:.1f}x)"


def read_options(arguments: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", default="build/capstan")
    parser.add_argument("--small", type=int, default=1000, help="elements")
    parser.add_argument("--large", type=int, default=1_000_000, help="elements")
    parser.add_argument("--linear", type=int, default=100_000,
                        help="elements for the commands that visit them all")
    parser.add_argument("--jobs", type=int, default=20_000, help="jobs per queue")
    parser.add_argument("--watch", type=float, default=4, help="seconds of PINGs after a removal")
    options = parser.parse_args(arguments)
    if not 2 <= options.small < options.large or options.jobs < 1:
        parser.error("--small must be at least 2 and below --large, and --jobs must be positive")
    if options.linear < 2 or options.linear in (options.small, options.large):
        parser.error("--linear must be at least 2, and differ from --small and --large")
    return options


def measure_servers(options: argparse.Namespace) -> list[Results]:
    results = []
    for server in SERVERS:
        print(f"measuring {server}", file=sys.stderr)
        with running(server, options.program, synced=False) as node:
            results.append(measure(node.port, options))
    return results


def reply_differences(results: Sequence[Results]) -> list[str]:
    return [f"{server}: {template}: {reply!r}, but Redis: {results[0].replies[template]!r}"
            for server, each in zip(SERVERS, results)
            for template, reply in each.replies.items() if reply != results[0].replies[template]]


def measure_section(program: str, smoke: bool) -> Json:
    brief = ["--large=3000", "--linear=2000", "--jobs=10", "--watch=0.1"]
    options = read_options([program, *(brief if smoke else [])])
    results = measure_servers(options)
    if differences := reply_differences(results):
        sys.exit("\n".join(differences))
    return {"options": vars(options),
            **{kind: [getattr(each, kind) for each in results]
               for kind in ("latencies", "pauses", "queues")}}


def render(results: Json) -> str:
    """Shows a sample of the commands, and the worst of them all."""
    def summary(title: str, columns: list[Json], samples: list[str], scale: float,
                badness: Callable[[Sequence[float]], float], worst_label: str) -> str:
        def cell(column: Json, template: str) -> str:
            return " / ".join(f"{scale * x:,.{int(scale * x < 10)}f}"
                              for x in column.get(template, ())) or "refused"

        def worst(column: Json) -> str:
            template = max(column, key=lambda each: badness(column[each]))
            return f"{cell(column, template)} `{template.split()[0]}`"

        templates = {template.split()[0]: template for template in columns[0]}
        rows = [[f"`{name}`", *(cell(x, templates[name]) for x in columns)] for name in samples]
        return table([title, "Redis", "CP", "AP"], [*rows, [worst_label, *map(worst, columns)]])

    sizes = results["options"]
    linear = [{x: column[x] for x in LINEAR if x in column} for column in results["pauses"]]
    return "\n\n".join([
        summary(f"µs at {sizes['small']:,} / {sizes['large']:,} elements", results["latencies"],
                ["ZRANK", "SPOP"], 1e6, lambda x: x[1] / x[0], "Largest growth"),
        summary(f"ms at {sizes['linear']:,}: command / longest `PING`", linear,
                ["RENAME", "ZUNIONSTORE"], 1e3, lambda x: x[1], "Longest `PING`")])


def main() -> int:
    options = read_options(sys.argv[1:])
    results = measure_servers(options)
    print_table(f"Microseconds at {options.small:,} / {options.large:,} elements",
                DETERMINISTIC + OTHERS, [each.latencies for each in results], with_ratio)
    print_table(f"PINGs per job, first / last tenth of {options.jobs:,}", list(QUEUES),
                [each.queues for each in results],
                lambda first, last: f"{first:.1f} / {last:.1f} ({last / first:.1f}x)")
    for templates, size in ((LINEAR, options.linear), (REMOVALS, options.large)):
        print_table(f"Milliseconds at {size:,} elements, command / longest PING", templates,
                    [each.pauses for each in results],
                    lambda command, ping: f"{command * 1e3:,.1f} / {ping * 1e3:,.1f}")

    differences = reply_differences(results)
    for difference in differences:
        print(difference, file=sys.stderr)
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())
