"""Measures and formats the sections that only need the load generator, `capstan bench`."""

import json
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from clusters import cluster, generate
from tables import LIMITED, Json, number, overlap, ratio, spread, table

LEVELS = ["local", "quorum", "all"]
LEVEL_LOADS = [("put", 1), ("put", 64), ("get", 64)]  # operation and connections
OWN_BY_PROTOCOL = {"grpc": "CP", "resp": "AP (RESP)"}  # the counterpart of a peer
APP_PEERS = {"sessions": "redis", "queue": "redis", "leaderboard": "redis", "kubernetes": "etcd"}


def real_time_prefix() -> list[str]:
    """Keeps the generator from waiting for a CPU. The servers that it starts get normal priority.

    The prefix is empty without the privilege to use it.
    """
    prefix = ["chrt", "--fifo", "--reset-on-fork", "1"]
    return prefix if subprocess.call([*prefix, "true"], stderr=subprocess.DEVNULL) == 0 else []


@dataclass(frozen=True)
class Comparisons:
    program: str
    smoke: bool

    @property
    def rounds(self) -> int:
        return 1 if self.smoke else 3

    @property
    def window(self) -> list[str]:
        if self.smoke:
            return ["--warmup=50ms", "--duration=150ms", "--keys=1000"]
        return ["--warmup=500ms", "--duration=1200ms"]

    def compare(self, *flags: str, rounds: int | None = None, prefix: Sequence[str] = ()) -> Json:
        """Returns the report. With `rounds`, it may include requests that have failed."""
        with tempfile.TemporaryDirectory() as out:
            done = subprocess.run([*prefix, self.program, "bench", "--compare", f"--out={out}",
                                   *flags, f"--repeat={rounds or self.rounds}"],
                                  stdout=subprocess.PIPE, text=True)
            if done.returncode not in ((0, 1) if rounds else (0,)):
                sys.exit(f"{done.stdout}{' '.join(done.args)} exited with code {done.returncode}")
            files = {path.suffix: path.read_text() for path in Path(out).iterdir()}
        return {**json.loads(files[".json"]), "chart": files.get(".svg")}

    def throughput(self) -> Json:
        return self.compare("--against=etcd,redis,valkey", *self.window, prefix=real_time_prefix())

    def distance(self) -> Json:
        return self.compare("--rtt=80ms", "--quick")

    def loads(self) -> Json:
        """Omits pipelined puts and SETs, so that their only ratio is that of throughput()."""
        return {"CP": self.compare("--modes=cp", "--leader", "--against=etcd", *self.window,
                                   "--loads=put:1x1,put:64x1,get:64x1,get:16x64"),
                "AP": self.compare("--modes=ap", "--against=redis,valkey", *self.window,
                                   "--loads=set:64x1,get:16x32,hset:16x32,zadd:16x32,incr:16x32")}

    def apps(self) -> Json:
        window = self.window if self.smoke else ["--duration=20s"]
        own = {"sessions": ["--session-ttl=5s"], "kubernetes": ["--keys=30000"] * (not self.smoke)}
        return {app: self.compare(f"--app={app}", f"--against={peer}", *window,
                                  *own.get(app, []))["results"]
                for app, peer in APP_PEERS.items()}

    def churn(self, seconds: int) -> Json:
        """Writes, deletes and expiry on a million keys: at the peak, and then at half of it."""
        def run(duration: int, *flags: str) -> Json:
            window = self.window if self.smoke else ["--keys=1000000", f"--duration={duration}s"]
            report = self.compare("--app=sessions", "--get-percent=0", *window, *flags, rounds=1)
            return {name: system["runs"][0] for name, system in report["results"].items()}

        peak = run(max(seconds // 10, 1), "--leader")
        rate = round(min(each["per_second"] for each in peak.values()) / 2)
        return {"peak": peak, "half": run(seconds, f"--rate={rate}", "--against=redis")}

    def levels(self) -> Json:
        results: Json = {}
        window = self.window if self.smoke else [*self.window, "--keys=10000"]
        with cluster("cp", self.program) as cp, cluster("ap", self.program) as ap:
            for nodes in cp, ap:
                generate(self.program, nodes[0].port, "--preload", *window)
            targets: dict[str, tuple[int, list[str]]] = {"CP": (cp[0].port, [])}
            targets |= {level: (ap[0].port, [f"--consistency={level}"]) for level in LEVELS}
            for operation, clients in LEVEL_LOADS * self.rounds:
                load = results.setdefault(f"{operation} {clients} x 1", {})
                for name, (port, flags) in targets.items():
                    load.setdefault(name, {"runs": []})["runs"] += generate(
                        self.program, port, f"--op={operation}", f"--clients={clients}", *window,
                        *flags)
        return results


def sample(point: Json, field: str = "per_second") -> list[float]:
    return [run[field] for run in point["runs"]]


def mark(*points: Json) -> str:
    """Marks a measurement in which the generator did not deliver the intended load."""
    return LIMITED * any(each.get("generator_limited") or each.get("saturated")
                         for point in points for each in (point, *point["runs"]))


def rate_ratio(own: Json, other: Json) -> str:
    return ratio(sample(own), sample(other)) + mark(own, other)


def peak_table(results: Json, quantiles: Sequence[str]) -> str:
    peaks = {system["name"]: system["peak"] for system in results["systems"]}
    rows = []
    for system in results["systems"]:
        # The common rate comes first, while a new cluster may still preallocate its WAL.
        name, peak, light = system["name"], system["peak"], system["sweep"][0]
        own = OWN_BY_PROTOCOL[system["protocol"]]
        rows.append([name, spread(sample(peak), 1e-3) + mark(peak),
                     "" if name[:2] in ("CP", "AP") else
                     f"{own[:2]}: {rate_ratio(peaks[own], peak)}",
                     *(mark(light) or spread(sample(light, f"{x}_ms")) for x in quantiles)])
    text = table(["System", "Peak, thousand writes/s", "Capstan / peer",
                  *(f"{x} ms at 10% of peak" for x in quantiles)], rows)
    if overlap(sample(peaks["CP"]), sample(peaks["AP"])):
        text += "\n\nThe peak ranges of CP and AP overlap."
    return text


def render_throughput(results: Json) -> str:
    return peak_table(results, ["p50", "p99"])


def render_distance(results: Json) -> str:
    points = {system["name"]: system["common"] for system in results["systems"]}
    return table([f"{results['rtt_us'] // 1000} ms between nodes, load on all", *points],
                 [["Write p50, ms",
                   *(spread(sample(x, "p50_ms")) + mark(x) for x in points.values())]])


def render_loads(results: Json) -> str:
    tables = []
    for mode, report in results.items():
        own, *peers = (system["name"] for system in report["systems"])
        rows = [[f"{load['op']} {load['clients']} x {load['inflight']}",
                 number(statistics.median(sample(load["results"][own])) / 1000),
                 *(rate_ratio(load["results"][own], load["results"][peer]) for peer in peers)]
                for load in report["loads"]]
        tables.append(table(["Load", f"{mode}, thousand/s",
                             *(f"{mode} / {peer.split()[0]}" for peer in peers)], rows))
    return "\n\n".join(tables)


def render_levels(results: Json) -> str:
    return table(["Load", *(f"`{level}`" for level in LEVELS)],
                 ([load, *(rate_ratio(points[level], points["CP"]) for level in LEVELS)]
                  for load, points in results.items()))


def render_apps(results: Json) -> str:
    return table(
        ["Load", "Systems", "Throughput", "p99.9 latency", "CPU per request"],
        [[app, f"{name} / {peer}", *(ratio(sample(own, field), sample(systems[peer], field))
                                     for field in ("per_second", "p999_ms", "cpu_us_per_op"))]
         for app, systems in results.items() for name, own in systems.items()
         for peer in own.get("ratio_to", [])])


def render_churn(results: Json) -> str:
    def thirds(trend: Sequence[Json], field: str) -> str:
        return ", ".join(f"{trend[(len(trend) - 1) * i // 3][field]:.0f}" for i in (1, 2, 3))

    return table(
        ["System", "Requests/s", "p99.9 / max ms", "Not ok", "Memory MiB", "Disk MiB"],
        [[f"{name.split()[0]}, {load}", number(run["per_second"]),
          f"{number(run['p999_ms'])} / {number(max(x['max_ms'] for x in run['trend']))}",
          str(sum(run[field] for field in ("failed", "unknown", "never_sent", "wrong"))),
          thirds(run["trend"], "memory_mib"), thirds(run["trend"], "disk_mib")]
         for load, runs in results.items() for name, run in runs.items()])
