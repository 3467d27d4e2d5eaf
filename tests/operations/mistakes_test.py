"""One mistake in a procedure ends in a working cluster, or in a message that names its cause.

The cases are generated: each setting of the procedure's last node is omitted or gets each of its
wrong values, and each two adjacent steps are swapped. The message must appear within 10 s, in that
node's server log or in `capstan status`. The cluster uses host names and TLS, and logins once it is
founded.
"""

import re
import time
import zlib
from dataclasses import dataclass
from typing import Callable

from cluster import MODES, case, main, wait_until
from hosts import DATA, TLS, Network

SECONDS = 10
ROUTINE = " info |bootstrap_ignored|peers_not_authenticated"  # these lines name flags too
MEMBERS = "n1=n1,n2=n2,n3=n3"
OTHER_CA = "../n6/etc/capstan"

# For each setting, its wrong values, and what a message must mention. n9 is a dead host.
WRONG = {
    "mode": ({"other": lambda mode: "ap" if mode == "cp" else "cp"}, r"--mode"),
    "name": ({"taken": "n1", "unlisted": "n7"}, r"--name|belongs to .*n3|the name n3, not n7"),
    "data-dir": ({}, r"--data-dir|members update"),
    "listen": ({"member": "n1", "dead": "n9", "misspelt": "nx", "sample": "127.0.0.1:2379",
                "wildcard": "0.0.0.0", "port": lambda host: f"{host}:2380"},
               r"--listen|listen n[9x]:|listens on 127|n4=HOST|gives n1:2379 the name n1"),
    "join": ({"stale": MEMBERS,
              "one_member": "n2",
              "short": lambda text: text.replace("n1=n1,", ""),
              "peer_dead": lambda text: text.replace("=n1", "=n9"),
              "peer_misspelt": lambda text: text.replace("=n1", "=nx"),
              "peer_port": lambda text: text.replace("=n1", "=n1:2380"),
              "last_dead": lambda text: text[:-2] + "n9",
              "last_misspelt": lambda text: text[:-2] + "nx",
              "last_port": lambda text: text + ":2380",
              "exchanged": lambda text: text.replace("n1=n1,n2=n2", "n1=n2,n2=n1")},
             r"--join|listen n[39x]:|different clusters"),
    "user": ({"password": "root:wrong"}, r"--user|invalid user name or password"),
    **{flag: ({"missing": "missing.pem",
               "other_ca": lambda path: OTHER_CA + path[path.rindex("/"):]}, f"--{flag}")
       for flag in TLS},
}


@dataclass(frozen=True)
class Procedure:
    name: str
    number: int  # of the host whose settings can be wrong
    settings: dict
    steps: dict[str, Callable | None]  # None starts that host
    founds: bool = False


def remove_n3(network):
    wait_until(lambda: network[1].capstan("members remove n3 --confirm=n3"))


def shut_down_n3(network):
    network[3].stop()
    network[3].power_off()


PROCEDURES = [
    Procedure("found", 3, {"name": "n3", "join": MEMBERS, "listen": "n3"},
              {"n1": lambda network: network[1].start(join=MEMBERS),
               "n2": lambda network: network[2].start(join=MEMBERS), "start": None}, founds=True),
    Procedure("replace", 4, {"name": "n4", "join": MEMBERS, "listen": "n4", "user": "root:sesame"},
              {"stop": shut_down_n3, "remove": remove_n3, "start": None}),
    Procedure("rebuild", 3, {"name": "n3", "join": MEMBERS, "listen": "n3"},
              {"stop": lambda network: network[3].stop(),
               "erase": lambda network: network[3].sh(f"rm -rf {DATA}"), "start": None}),
    Procedure("move", 4, {"name": "n3", "join": "n1=n1,n2=n2,n3=n4", "listen": "n4"},
              {"stop": shut_down_n3,
               "copy": lambda network: network[4].sh("cp -an --sparse=always ../n3/var ."),
               "start": None}),
]
# What a message must mention if the node starts one step too early.
EARLY_START = {"rebuild": "No such file", "move": "members update"}


@dataclass(frozen=True)
class Mistake:
    procedure: Procedure
    label: str
    setting: str | None = None
    value: object = None  # or a function of the right value
    swapped: int | None = None  # this step and the next

    def __str__(self):
        return f"{self.procedure.name}/{self.label}"


def mistakes_in(procedure):
    for setting in ("mode", "data-dir", *procedure.settings, *TLS):
        for label, value in {"omitted": None, **WRONG[setting][0]}.items():
            if value is None or value != procedure.settings.get(setting):
                yield Mistake(procedure, f"{setting}_{label}", setting, value)
    names = list(procedure.steps)
    for index, (first, second) in enumerate(zip(names, names[1:])):
        yield Mistake(procedure, f"{second}_before_{first}", swapped=index)


@case(MODES, [mistake for procedure in PROCEDURES for mistake in mistakes_in(procedure)],
      sample=lambda mode, mistake: zlib.crc32(f"{mode}/{mistake}".encode()) % 60 == 0)
def is_harmless_or_named(mode, mistake):
    procedure = mistake.procedure
    settings = {"mode": mode, "data-dir": DATA, **TLS, **procedure.settings}
    steps = list(procedure.steps.values())
    if mistake.setting:
        right, cause = settings[mistake.setting], WRONG[mistake.setting][1]
        settings[mistake.setting] = (mistake.value(right) if callable(mistake.value)
                                     else mistake.value)
    else:
        cause = EARLY_START.get(procedure.name, "(?!)")
        steps.insert(mistake.swapped, steps.pop(mistake.swapped + 1))

    with Network(mode) as network:
        network.issue(hosts=[network[6]])
        network.enable_tls(hosts=[network[1]])
        n1, n2, host = network[1], network[2], network[procedure.number]
        if not procedure.founds:
            network.enable_auth(*network.found(by_name=True))
        for step in steps:
            if step:
                step(network)
                continue
            host.write("journal", "")
            host.start(settings)
            if step is not steps[-1]:
                wait_until(lambda: re.search("ready: |capstan serve: ", host.log()), "the start")

        deadline = time.monotonic() + SECONDS

        def outcome():
            in_time = time.monotonic() < deadline  # a cluster may take longer to work
            was_ready = host.ready()
            status = n1.status(n1, n2, host)
            if settings["join"] and was_ready and "different clusters" in status:
                raise RuntimeError(f"{host} is ready in another cluster:\n{status}")
            if re.search(r"p  3 of 3 [a-z0-9, ]+   converged$", status, re.M) and (
                    n1.ready() and re.search(rf"(?m)^\S+ +{host}:\d+ +(leader|follower|replica)",
                                             status)):
                return "a working cluster"
            lines = [line for line in (host.log() + status).splitlines()
                     if re.search(cause, line) and not re.search(ROUTINE, line)]
            assert lines and in_time, status
            return lines[0]

        print(f"     {mode}/{mistake}: {wait_until(outcome, repr(cause))}")


main(jobs=2)
