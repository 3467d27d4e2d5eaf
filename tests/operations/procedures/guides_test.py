"""The procedures of the guides work on separate hosts, also with TLS and authentication."""

import re
import sys
import tomllib

from cluster import MODES, case, main, wait_until
from hosts import CONFIG, DATA, ROOT, Network, wait_for_text

STEP = re.compile(r"^n(\d)\$ (.*\n(?:> .*\n)*)((?:(?!n\d\$ ).*\n)*)", re.M)
PROGRESS = r"(?m)^\w+: \d+ MiB.*\n"  # only a slow command prints it
# The guide shows the output of a CP cluster.
AP_TEXTS = {
    'mode = "cp"': 'mode = "ap"',
    "--mode=cp": "--mode=ap",
    r"cp  (\d) of \d voters, tolerates 1 failure": r"ap  \1 of \1 replicas respond",
    r"removed n3;.*": "…n3…removed…",
}


def how_to(mode, addressing):
    text = "".join((ROOT / "docs" / page).read_text() for page in ("deploy.md", "how-to.md"))
    for pattern, replacement in AP_TEXTS.items() if mode == "ap" else ():
        text, count = re.subn(pattern, replacement, text)
        assert count, pattern
    if addressing == "names":
        text = text.replace("IP:10.0.0.", "DNS:n").replace("10.0.0.", "n")
    return text


def output_pattern(shown):
    """IDs and numbers may differ, except for counts of nodes. An ellipsis is any text."""
    def translate(piece):
        if "…" in piece[0]:
            return ".*"
        return " +" if piece[0].isspace() and "\n" not in piece[0] else (
            "[0-9a-f]+" if piece["free"] else re.escape(piece[0]))
    pieces = r"\s*…\s*| +|\d of \d (?!nodes)|n\d|(?P<free>[0-9a-f]{16}|\d+)|."
    return f"(?s)^>{re.sub(pieces, translate, shown.rstrip())}$"


def type_step(host, script, shown):
    """Repeats a command until its output fits. An earlier unknown outcome may have been applied."""
    outputs = []
    patience = "CAPSTAN_TIMEOUT=50s " if re.match("capstan .*user", script) else ""  # for hashing

    def fits():
        outputs.append(re.sub(PROGRESS, "", host.sh(patience + script, check=False)))
        applied = (any(output.startswith("unknown:") for output in outputs)
                   and re.search("already exists|unknown member|has no user", outputs[-1]))
        assert applied or re.search(output_pattern(shown), ">" + outputs[-1]), (
            outputs[0], outputs[-1])
        return True
    wait_until(fits, f"{shown!r} from {script!r}")


def type_page(network, text):
    config = re.search(r"```toml\n(.*?)```", text, re.S)[1]
    for number in range(1, 5):
        network[number].write(CONFIG, config + "election-timeout = 1000\n")  # see Network
    for block in re.findall(r"```console\n(.*?)```", text, re.S):
        for number, command, shown in STEP.findall(block):
            host, script = network[int(number)], command.replace("\n> ", "\n")
            type_step(host, script, shown)
            if "systemctl stop" in command:
                host.power_off()


@case(MODES, ["addresses", "names"], sample=lambda _, addressing: addressing == "names")
def the_how_to_guides_run_as_written(mode, addressing):
    with Network(mode) as network:
        type_page(network, how_to(mode, addressing))


# The other guides describe their procedures in prose. Each returns the members afterwards.

def replace_a_disk(_, n1, n2, n3):
    n3.wipe()
    n3.start()
    return n1, n2, n3


def replace_a_dead_node(network, n1, n2, n3):
    n1.power_off()
    n4 = network[4]
    n4.start(n1.settings, name="n4", listen="n4", user="root:sesame")
    wait_for_text(lambda: n2.capstan("members", n1, n2), "n4")
    wait_until(lambda: n2.capstan("members remove n1 --confirm=n1", n1, n2))
    return n2, n3, n4


def replace_a_live_node(network, n1, n2, n3):
    n4 = network[4]
    n4.start(n1.settings, name="n4", listen="n4", user="root:sesame")
    network.wait_healthy(n1, n2, n3, n4)
    n1.capstan("members remove n3 --confirm=n3")
    return n1, n2, n4


def move_a_member(network, n1, n2, n3):
    n3.stop()
    n3.power_off()
    network[4].sh("mv ../n3/var .")
    network[4].start(n3.settings, join="n1=n1,n2=n2,n3=n4")
    return n1, n2, network[4]


def rotate_the_ca(network, *hosts):
    def restart_in_turn():
        for host in hosts:
            host.sh("systemctl restart capstan")
            network.wait_healthy(*hosts)

    network.issue(hosts=[network[4]])
    for step in ("cat ../ca.pem >>/etc/capstan/ca.pem", "cp ../node.pem ../node.key /etc/capstan",
                 "cp ../ca.pem /etc/capstan"):
        for host in hosts:
            host.sh(step)
        restart_in_turn()
    return hosts


def restore_a_backup(_, *hosts):
    hosts[0].capstan("backup ../saved")
    for host in hosts:
        host.wipe()
    for host in hosts:
        host.sh(f"capstan restore-backup ../saved --config={CONFIG}")
        host.start()
    return hosts


def rebuild_a_restored_member(network, *hosts):
    n1, n2, n3 = restore_a_backup(network, *hosts)
    network.wait_healthy(*hosts)
    n3.wipe()
    n3.start(join="n2", listen="n3", user="root:sesame")
    return n1, n2, n3


def add_a_member_in_two_steps(network, n1, n2, n3):
    n1.capstan("members add n4:2380 --timeout=50s")
    network[4].start(name="n4", listen="n4", join="n1", user="root:sesame")
    return n1, n2, n3, network[4]


def move_all_members(network, *hosts):
    moved = [network[number] for number in (6, 7, 8)]
    for host in hosts:
        host.stop()
        host.power_off()
    for host, new in zip(hosts, moved):
        new.sh(f"mv ../{host}/var .")
        new.start(host.settings, join="n1=n6,n2=n7,n3=n8")
    return moved


def upgrade_in_turn(_, *hosts):
    """The script runs on n1. A named pipe for each host stands in for ssh."""
    for host in hosts:
        host.sh("mkfifo order done; "
                "(cat order; systemctl restart capstan; echo >done) >/dev/null 2>&1 &")
    hosts[0].sh(f"({sys.executable} {ROOT}/deploy/rolling-upgrade --cacert=/etc/capstan/ca.pem "
                "--endpoints=https://n1,https://n2,https://n3 "
                "--restart='echo >../$NODE_HOST/order && cat ../$NODE_HOST/done'; "
                "echo exit $?) >output 2>&1 &")
    for count in (1, 2, 3):
        wait_until(lambda: sum(host.log().count("ready: ") == 2 for host in hosts) >= count)
    wait_for_text(lambda: hosts[0].sh("cat output"), "exit 0$")
    return hosts


def recover_from_one_directory(network, n1, n2, n3):
    n2.wipe()
    n3.wipe()
    n1.stop()
    n1.sh(f"mv {DATA} old && "
          f"capstan restore-backup --from-data-dir=old --config={CONFIG} --join=n1=n1")
    n1.start(join="n1=n1", listen="0.0.0.0")
    members = [n1]
    for host in (n2, n3):
        network.wait_healthy(*members)
        host.start(join="n1=n1", listen=host.name, user="root:sesame")
        members.append(host)
    return members


@case(MODES, [replace_a_disk, replace_a_dead_node, replace_a_live_node, move_a_member,
              rotate_the_ca, restore_a_backup, rebuild_a_restored_member, add_a_member_in_two_steps,
              move_all_members, upgrade_in_turn, recover_from_one_directory],
      sample=lambda mode, procedure: mode == "cp" and procedure is recover_from_one_directory)
def a_secure_cluster_keeps_its_data(mode, procedure):
    with Network(mode) as network:
        network.enable_tls()
        hosts = network.found(by_name=True)
        wait_until(lambda: hosts[0].capstan("put k v"))
        network.enable_auth(*hosts)
        members = procedure(network, *hosts)
        network.wait_healthy(*members)
        for host in members:
            wait_for_text(lambda: host.capstan("get k --user=root:sesame"), "(?m)^v$")
            assert "refused" in network[5].capstan("get k", host, check=False)


@case(MODES, sample=lambda mode: mode == "ap")
def a_running_cluster_gets_tls(mode):
    """Follows docs/tls.md."""
    settings = tomllib.loads(re.search(r"```toml\n(.*?)```", (ROOT / "docs/tls.md").read_text(),
                                       re.S)[1])
    with Network(mode) as network:
        hosts = *others, last = network.found(by_name=True)
        wait_until(lambda: last.capstan("put k v"))
        network.issue()
        for host in others:
            host.stop()
            host.start(settings)
        if mode == "ap":
            wait_for_text(lambda: last.http("/api/v1/status"), '"rejected"')
        wait_for_text(lambda: last.capstan("put other v", check=False), "^refused")
        last.stop()
        last.start(settings)
        network.wait_healthy(*hosts)
        for host in hosts:
            wait_for_text(lambda: host.capstan("get k"), "(?m)^v$")


@case(MODES, sample=lambda mode: mode == "cp")
def status_names_a_directory_from_before_the_recovery(mode):
    with Network(mode) as network:
        network.enable_tls()
        n1, n2, n3 = network.found(by_name=True)
        wait_until(lambda: n1.capstan("put k v"))
        network.enable_auth(n1, n2, n3)
        n2.stop()
        n2.sh(f"mv {DATA} old")
        network.wait_healthy(*recover_from_one_directory(network, n1, n2, n3))
        n2.wipe()
        n2.sh(f"mv old {DATA}")
        n2.start(join="n1=n1,n2=n2,n3=n3")
        wait_for_text(lambda: " ".join(n1.capstan("status", check=False).split()),
                      "n2 answers at .* with another member ID. Its data directory belongs")


main(jobs=2)
