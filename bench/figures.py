#!/usr/bin/python3
"""Regenerates the tables and the chart of docs/benchmarks.md, and the table of the README.

Run `sh tools/packages.sh test apps bench` first, and keep the machine idle. A finished section is
saved in build/figures/ and replaces the text between its markers. A section that fails keeps its
text, the others still run, and the exit code is 1.
"""

import argparse
import json
import os
import platform
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

import build_times
import bullmq_rate
import cold_data
import collection_costs
import command_costs
import command_rates
import comparisons
import copy_rate
import headline
import heal_rate
import package_gain
import queue_failover
import range_costs
import script_rate
import steady_latency
import stored_bytes
from clusters import ROOT, prefer_downloaded_peers, require, version
from servers import Refused
from tables import Json

PAGE, README, CHART = "docs/benchmarks.md", "README.md", "docs/throughput.svg"
PEERS = ETCD, REDIS, VALKEY = "etcd", "redis-server", "valkey-server"
STEADY_SECONDS = 600


@dataclass(frozen=True)
class Section:
    measure: Callable[[], Json]
    render: Callable[[Json], str]
    programs: Sequence[str] = ()


def sections(program: str, smoke: bool, seconds: int = STEADY_SECONDS) -> dict[str, Section]:
    def steady(systems: list[str], rate: str) -> Callable[[], Json]:
        return lambda: steady_latency.measure(program, systems, 2 if smoke else seconds, rate,
                                              control=rate == "own")

    def cold() -> Json:
        if smoke:
            return cold_data.measure(program, ["cp", "ap"], factor=0.02, seconds=0.2)
        return cold_data.measure(program, ["cp", "ap"])

    compare = comparisons.Comparisons(program, smoke)
    return {
        "throughput": Section(compare.throughput, comparisons.render_throughput, PEERS),
        "distance": Section(compare.distance, comparisons.render_distance),
        "heal": Section(lambda: heal_rate.measure(program, 1, [100], 0.05) if smoke
                        else heal_rate.measure(program), heal_rate.render, [REDIS]),
        "loads": Section(compare.loads, comparisons.render_loads, PEERS),
        "apps": Section(compare.apps, comparisons.render_apps, [ETCD, REDIS]),
        "churn": Section(lambda: compare.churn(seconds), comparisons.render_churn, [REDIS]),
        "commands": Section(lambda: command_rates.measure(program, 1, 5000) if smoke
                            else command_rates.measure(program), command_rates.render,
                            [REDIS, "redis-benchmark"]),
        "stored": Section(lambda: stored_bytes.measure(program, 0.1 if smoke else 1),
                          stored_bytes.render, [REDIS]),
        "ranges": Section(lambda: range_costs.measure(program, 1, 2000) if smoke
                          else range_costs.measure(program), range_costs.render, [ETCD, "etcdctl"]),
        "levels": Section(compare.levels, comparisons.render_levels),
        "scripts": Section(lambda: script_rate.measure(program, 1 if smoke else script_rate.ROUNDS),
                           script_rate.render, ["redis-benchmark", "redis-cli"]),
        "collections": Section(lambda: collection_costs.measure_section(program, smoke),
                               collection_costs.render, [REDIS]),
        "cold": Section(cold, cold_data.render),
        "steady": Section(steady(["cp", "ap", "etcd"], "etcd"), steady_latency.render,
                          [ETCD, "etcdctl", "mdb_dump"]),
        "steady-own": Section(steady(["cp", "ap"], "own"), steady_latency.render, ["mdb_dump"]),
        "instructions": Section(lambda: command_costs.measure_section(program, smoke),
                                command_costs.render, [REDIS, "valgrind"]),
        "queues": Section(lambda: queue_failover.measure(
            program, 1 if smoke else queue_failover.ROUNDS), queue_failover.render, [REDIS]),
        "bullmq": Section(lambda: bullmq_rate.measure(program, 1, 200) if smoke
                          else bullmq_rate.measure(program), bullmq_rate.render, [REDIS, "node"]),
        "copy": Section(lambda: copy_rate.measure(program, 1, 50_000) if smoke
                        else copy_rate.measure(program), copy_rate.render, [REDIS, "redis-cli"]),
        "package": Section(lambda: package_gain.measure(program, smoke), package_gain.render,
                           ["redis-benchmark"]),
        "build": Section(build_times.measure, build_times.render, ["git"]),
    }


def machine() -> str:
    model = re.search(r"^model name\s*: (.+)", Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    name = re.sub(r"\(\w+\)| Processor| CPU| @.*", "", model[1]) if model else platform.machine()
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
    return f"{len(os.sched_getaffinity(0))} cores, {name}, {memory / 2**30:.0f} GiB"


def measure(section: Section, program: str) -> Json:
    require(program, *section.programs)
    versions = [version(program).capitalize(),
                *(version(x) for x in section.programs if x in PEERS)]
    return {"versions": versions, "machine": machine(), "started": time.strftime("%FT%T%z"),
            "results": section.measure()}


def block(render: Callable[[Json], str], record: Json) -> str:
    return f"{render(record['results'])}\n\n*{', '.join(record['versions'])}; {record['machine']}*"


def replace_block(text: str, name: str, content: str) -> str:
    begin, end = f"<!-- {name} -->\n", f"<!-- /{name} -->"
    if text.count(begin) != 1 or text.count(end) != 1 or text.index(end) < text.index(begin):
        raise ValueError(f"the page needs one {begin.strip()} followed by one {end}")
    return f"{text[:text.index(begin)]}{begin}\n{content}\n{text[text.index(end):]}"


def changed_files(name: str, section: Section, record: Json) -> dict[str, str]:
    files = {PAGE: replace_block((ROOT / PAGE).read_text(), name, block(section.render, record))}
    if name in headline.SECTIONS:
        files[README] = replace_block((ROOT / README).read_text(), "headline",
                                      headline.render(files[PAGE]))
    if name == "throughput":
        files[CHART] = record["results"]["chart"]
    return files


def data_is_in_memory() -> bool:
    kind = subprocess.check_output(["stat", "-f", "-c", "%T", tempfile.gettempdir()], text=True)
    return kind.strip() == "tmpfs"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sections", nargs="*", metavar="SECTION",
                        help=f"{', '.join(sections('', False))} (default: all)")
    parser.add_argument("--program", type=Path, default=ROOT / "build/capstan")
    parser.add_argument("--render", action="store_true", help="use the saved results")
    parser.add_argument("--smoke", action="store_true",
                        help="measure briefly, omit the section build, and change no document")
    parser.add_argument("--steady-seconds", type=int, default=STEADY_SECONDS, metavar="N",
                        help="the duration of each run of steady, steady-own and churn")
    options = parser.parse_intermixed_args()
    if options.steady_seconds < 1:
        parser.error("--steady-seconds must be positive")
    program = str(options.program.resolve())
    known = sections(program, options.smoke, options.steady_seconds)
    saved = ROOT / "build/figures"
    if options.smoke:
        saved /= "smoke"
        del known["build"]
    if unknown := [name for name in options.sections if name not in known]:
        parser.error(f"unknown section {unknown[0]}; choose from {', '.join(known)}")
    names = options.sections or [name for name in known
                                 if not options.render or (saved / f"{name}.json").exists()]
    if not names:
        parser.error(f"{saved} has no results; run without --render first")
    if not options.render and not options.smoke and data_is_in_memory():
        parser.error("fsync does nothing on tmpfs; set TMPDIR to a directory on a disk")

    prefer_downloaded_peers()
    saved.mkdir(parents=True, exist_ok=True)
    failed = []
    for name in names:
        raw, section = saved / f"{name}.json", known[name]
        print(f"## {name}\n", flush=True)
        try:
            if not options.render:
                raw.write_text(json.dumps(measure(section, program)))
            record = json.loads(raw.read_text())
            print(block(section.render, record), end="\n\n", flush=True)
            for path, text in changed_files(name, section, record).items():
                if not options.smoke:
                    (ROOT / path).write_text(text)
        except (SystemExit, OSError, ValueError, Refused, subprocess.SubprocessError) as error:
            print(f"{name}: {error}", file=sys.stderr)
            failed.append(name)
    if failed:
        print(f"failed sections: {' '.join(failed)}", file=sys.stderr)
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
