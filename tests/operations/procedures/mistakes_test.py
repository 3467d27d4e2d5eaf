"""One mistake in a procedure ends in a working cluster, or in a message that names its cause.

The cases are generated: each setting of one node is omitted or gets each of its wrong values, and
each two adjacent steps are swapped. The message must appear within 10 s, in that node's server log,
in the output of its restore or in `capstan status`. The cluster uses host names and TLS, and logins
once it is founded.
"""

import functools
import re
import tempfile
import threading
import time
import zlib
from dataclasses import dataclass, field
from typing import Callable

from cluster import MODES, case, copy_directory, happens_within, main, wait_until
from hosts import CONFIG, DATA, TLS, Network

SECONDS = 10
ROUTINE = " info |bootstrap_ignored|peers_not_authenticated"  # these lines name flags too
MEMBERS = "n1=n1,n2=n2,n3=n3"
OTHER_CA = "../other"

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
             r"--join|listen n[139x]:|different clusters"),
    "source": ({"missing": "../missing", "older": "../older", "no_backup": "../ca.pem"},
               r"expected one source|\.\./missing|ca\.pem|different clusters"),
    "user": ({"password": "root:wrong"}, r"--user|invalid user name or password"),
    **{flag: ({"missing": "missing.pem",
               "other_ca": lambda path: OTHER_CA + path[path.rindex("/"):]}, f"--{flag}")
       for flag in TLS},
}


_preparing = threading.Lock()


@functools.cache
def prepared(mode):
    """A directory with two CAs, two backups and the data of a stopped cluster, for all cases."""
    kept = tempfile.TemporaryDirectory(prefix="capstan-mistakes-")
    with Network(mode) as network:
        network.issue()
        network.switch.sh(f"cd {network.directory} && mkdir other && mv *.pem *.key other")
        network.enable_tls()
        n1, *_ = hosts = network.found(by_name=True)
        network.enable_auth(*hosts)
        for command in ("backup ../older", "put k v", "backup ../saved"):
            wait_until(lambda: n1.capstan(command))
        network.wait_healthy(*hosts)
        for host in hosts:
            host.stop()
            host.sh(f"mv {DATA} ../{host}.data")
        n1.sh(f"cd .. && mv other older saved *.pem *.key *.data {kept.name}")
    return kept


@dataclass
class Operator:
    """Carries out the steps. `wrong` holds the mistake in the settings of `host`."""
    network: Network
    host: object
    right: dict
    wrong: dict
    began: float | None = None  # when the present step started the node

    def resume(self, *numbers):
        for number in numbers:
            host = self.network[number]
            host.sh(f"mkdir -p /var/lib/capstan && mv ../{host}.data {DATA}")
            host.start(join=MEMBERS)
        for number in numbers:
            self.network[number].wait_ready()

    def start(self, changes=None):
        before = len(self.host.log())
        self.host.start(self.right | (self.wrong if changes is None else changes), source=None)
        self.began = time.monotonic()
        happens_within(3, lambda: re.search("ready: |capstan serve: ", self.host.log()[before:]))

    def start_correctly(self):
        if "capstan restore-backup: " not in self.host.log():  # an operator stops at an error
            self.start({})

    def restore(self, changes=None):
        settings = self.right | (self.wrong if changes is None else changes)
        self.host.configure(settings, source=None)
        self.host.sh(f"capstan restore-backup {settings['source'] or ''} --config={CONFIG} "
                     "2>&1 | sed -n '/^capstan restore-backup: /p; /^note: /p' >>journal")

    def restore_correctly(self):
        self.restore({})

    def restore_others(self):
        for host in (self.network[1], self.network[2]):
            host.configure(join=MEMBERS)
            host.sh(f"capstan restore-backup ../saved --config={CONFIG}")
            host.start()

    def recover_n1(self):
        n1 = self.network[1]
        n1.configure(join="n1=n1", listen="0.0.0.0")
        n1.sh(f"capstan restore-backup --from-data-dir=../n1.data --config={CONFIG}")
        n1.start()
        n1.wait_ready()

    def stop_n3(self):
        self.network[3].stop()

    def shut_down_n3(self):
        self.stop_n3()
        self.network[3].power_off()

    def erase(self):
        self.host.sh(f"rm -rf {DATA}")

    def remove_n3(self):
        wait_until(lambda: self.network[1].capstan(
            "members remove n3 --confirm=n3 --user=root:sesame"))


@dataclass(frozen=True)
class Procedure:
    name: str
    number: int  # of the host whose settings can be wrong
    settings: dict
    steps: dict[str, Callable]
    running: tuple = (1, 2, 3)  # the members before the first step
    others: tuple = (1, 2)  # the other members after the last step
    varied: tuple = ()  # the settings that can be wrong, if not all
    swaps: dict = field(default_factory=dict)  # what a message must mention, by the early step


N3 = {"name": "n3", "join": MEMBERS, "listen": "n3"}
N4 = {"name": "n4", "join": MEMBERS, "listen": "n4", "user": "root:sesame"}
RESTORED = N3 | {"source": "../saved"}
RECOVERED = {"name": "n3", "join": "n3=n3", "listen": "0.0.0.0",
             "source": "--from-data-dir=../n3.data"}
# A restore uses no TLS. `restart` has the TLS mistakes of a node with data, and `replace` those of
# a joining node.
IDENTITY = ("mode", "data-dir", "name", "join", "listen")
IN_USE = "restore-backup: .*(not empty|in use|already)"

PROCEDURES = [
    Procedure("found", 3, N3,
              {"n1": lambda operator: operator.network[1].start(join=MEMBERS),
               "n2": lambda operator: operator.network[2].start(join=MEMBERS),
               "start": Operator.start}, running=()),
    Procedure("replace", 4, N4, {"stop": Operator.shut_down_n3, "remove": Operator.remove_n3,
                                 "start": Operator.start}),
    Procedure("rebuild", 3, N3,
              {"stop": Operator.stop_n3, "erase": Operator.erase, "start": Operator.start},
              swaps={"start": "No such file"}),
    Procedure("move", 4, {"name": "n3", "join": "n1=n1,n2=n2,n3=n4", "listen": "n4"},
              {"stop": Operator.shut_down_n3,
               "copy": lambda operator: operator.host.sh("cp -an --sparse=always ../n3/var ."),
               "start": Operator.start}, swaps={"start": "members update"}),
    # The last step of enabling TLS, of a CA rotation and of an upgrade.
    Procedure("restart", 3, N3, {"start": lambda operator: (operator.stop_n3(), operator.start())},
              varied=("mode", "data-dir", "name", *TLS)),
    Procedure("restore", 3, RESTORED,
              {"others": Operator.restore_others, "restore": Operator.restore,
               "start": Operator.start_correctly},
              running=(), varied=(*IDENTITY, "source"), swaps={"start": IN_USE}),
    Procedure("start_restored", 3, RESTORED,
              {"restore": Operator.restore_correctly, "others": Operator.restore_others,
               "start": Operator.start}, running=(), varied=IDENTITY),
    Procedure("recover", 3, RECOVERED,
              {"restore": Operator.restore, "start": Operator.start_correctly},
              running=(), others=(), varied=IDENTITY, swaps={"start": IN_USE}),
    Procedure("join_recovered", 3, N3 | {"join": "n1=n1", "user": "root:sesame"},
              {"recover": Operator.recover_n1, "start": Operator.start},
              running=(), others=(1,), varied=(*IDENTITY, "user"), swaps={"start": "--join"}),
]


@dataclass(frozen=True)
class Mistake:
    procedure: Procedure
    label: str
    setting: str | None = None
    value: object = None  # or a function of the right value
    swapped: int | None = None  # this step and the next

    def __str__(self):
        return f"{self.procedure.name}/{self.label}"


def wrong_value(value, right):
    return value(right) if callable(value) else value


def mistakes_in(procedure):
    for setting in procedure.varied or ("mode", "data-dir", *procedure.settings, *TLS):
        right = procedure.settings.get(setting)
        for label, value in {"omitted": None, **WRONG[setting][0]}.items():
            if right is None or wrong_value(value, right) != right:
                yield Mistake(procedure, f"{setting}_{label}", setting, value)
    names = list(procedure.steps)
    for index, (first, second) in enumerate(zip(names, names[1:])):
        yield Mistake(procedure, f"{second}_before_{first}", swapped=index)


@case(MODES, [mistake for procedure in PROCEDURES for mistake in mistakes_in(procedure)],
      sample=lambda mode, mistake: zlib.crc32(f"{mode}/{mistake}".encode()) % 80 == 0)
def is_harmless_or_named(mode, mistake):
    procedure = mistake.procedure
    right, wrong = {"mode": mode, "data-dir": DATA, **TLS, **procedure.settings}, {}
    names = list(procedure.steps)
    if mistake.setting:
        cause = WRONG[mistake.setting][1]
        wrong = {mistake.setting: wrong_value(mistake.value, right[mistake.setting])}
    else:
        names.insert(mistake.swapped, names.pop(mistake.swapped + 1))
        cause = procedure.swaps.get(names[mistake.swapped], "(?!)")
    with _preparing:
        files = prepared(mode).name

    with Network(mode, TLS) as network:
        copy_directory(files, network.directory)
        host = network[procedure.number]
        members = [*(network[number] for number in procedure.others), host]
        operator = Operator(network, host, right, wrong)
        operator.resume(*procedure.running)
        host.write("journal", "")
        for name in names:
            operator.began = None
            procedure.steps[name](operator)
        deadline = (operator.began or time.monotonic()) + SECONDS

        def outcome():
            in_time = time.monotonic() < deadline  # a cluster may take longer to work
            was_ready = host.ready()
            status = members[0].status(*members)
            if (right | wrong)["join"] and "different clusters" in status and (
                    was_ready or turns_ready() and "different" in members[0].status(*members)):
                raise RuntimeError(f"{host} is ready in another cluster:\n{status}")
            size = len(members)
            address = host if procedure.others else host.ip  # a single node shows the endpoint
            if (re.search(rf"p  {size} of {size} [a-z0-9, ]+   converged$", status, re.M)
                    and re.search(rf"(?m)^\S+ +{address}:\d+ +(leader|follower|replica)", status)
                    and members[0].ready() and has_data()):
                return "a working cluster"
            lines = [line for line in (host.log() + status).splitlines()
                     if re.search(cause, line) and not re.search(ROUTINE, line)]
            if not lines:
                time.sleep(0.5)  # a status of all members is expensive
            assert lines and in_time, status
            return lines[0]

        def turns_ready():
            return happens_within(2, lambda: time.sleep(0.3) or host.ready())

        def has_data():
            """A cluster that has lost the prepared data has also lost its users."""
            return procedure.name == "found" or "authentication is enabled" in members[0].capstan(
                "get k", check=False)

        print(f"     {mode}/{mistake}: {wait_until(outcome, repr(cause))}")


main(jobs=2)
