"""The status, /readyz, client errors and the server log explain a broken cluster alike."""

import json
import re
import time

from authority import Authority
from cluster import MODES, case, main, wait_until
from hosts import Network, wait_for_text


def expect_everywhere(host, pattern, cause, request="put k v"):
    readers = [host.log, lambda: host.http("/readyz"), host.status]
    if request:
        readers.append(lambda: host.capstan(request, check=False))
    texts = [wait_for_text(read, pattern) for read in readers]
    wait_for_text(lambda: host.http("/metrics"), f'\ncapstan_problems{{cause="{cause}"}} [1-9]')
    return "\n".join(texts)


DIAL_FAILURES = {
    "peer_unresolved": "cannot resolve the address of n2, n2:2380.*getent hosts n2",
    "peer_not_listening": "n2 at n2:2380: connection refused.*Start n2",
    "peer_unreachable": "n2 at n2:2380: connection timed out.*firewall",
    "peer_silent": "n2 at n2:2380.*no answer.*paused",
}


@case(MODES, DIAL_FAILURES, sample=lambda mode, cause: (mode == "ap") == (cause == "peer_silent"))
def a_dial_error_is_explained(mode, cause):
    with Network(mode, {"consistency": "quorum"} if mode == "ap" else {}, debian=False) as network:
        n1, n2 = network.found(2, by_name=True)
        if cause == "peer_unresolved":
            n1.stop()
            n1.resolve(network.names[:1])
            n2.stop()
            n1.start()
        elif cause == "peer_not_listening":
            n2.stop()
        elif cause == "peer_unreachable":
            n2.power_off()
        else:
            n2.signal("STOP")
        expect_everywhere(n1, DIAL_FAILURES[cause], cause)
        n1.resolve(network.names)
        n2.power_on()
        n2.signal("CONT") if n2.running() else n2.start()
        wait_for_text(lambda: n1.http("/metrics"), f'\ncapstan_problems{{cause="{cause}"}} 0')
        # Without writes, the replicas are equal before the failure detector has seen the new link.
        wait_for_text(n1.status, r"(?s)\A(?!.*cannot).*converged", 10)


@case(MODES, sample=lambda mode: mode == "ap")
def a_stale_advertised_address_is_explained(mode):
    with Network(mode) as network:
        n1, n2, n3, n4 = *network.found(), network[4]
        n3.stop()
        n3.power_off()
        n4.sh("mv ../n3/var .")
        n4.start(n3.settings, listen=n4.ip)
        expect_everywhere(n4, "n3 advertises 10.0.0.3:2380.*listens on 10.0.0.4:2380.*--join",
                          "address_unreachable", "put k v" if mode == "cp" else None)
        n4.stop()
        n4.start(join=[n1.ip, n2.ip, n4.ip])
        network.wait_healthy(n1, n2, n4)


@case(MODES, ["same_flags", "other_name"], sample=lambda mode, _: mode == "ap")
def endpoints_of_two_clusters_are_reported(mode, kind):
    with Network(mode) as network:
        n1, n2 = *network.found(1), network[2]
        n2.start(name="n1" if kind == "same_flags" else "n2", listen=n2.ip)
        n2.wait_ready()
        text = n1.status(n1, n2)
        assert re.search("10.0.0.1:2379.*10.0.0.2:2379.*different clusters", text), text
        assert "converged" not in text, text
        reply = json.loads(n1.capstan("status --json", n1, n2))
        assert "different clusters" in reply["warnings"][0], reply


RAFT_LOGS = {
    "cp": ("cp", None),
    "switched": ("cp", "switch-mode --default --mode=ap"),
    "level": ("ap", "keyspace set --default --consistency=session"),
    "keyspace": ("ap", "keyspace create c/ --mode=cp"),
}


@case(RAFT_LOGS, [2, 3], sample=lambda kind, size: size == 3 and kind != "keyspace")
def a_lost_majority_is_explained(kind, size):
    mode, command = RAFT_LOGS[kind]
    with Network(mode) as network:
        n1, *lost = network.found(size)
        if command:
            n1.capstan(command)
        n1.capstan("put kept v")
        wait_for_text(lambda: n1.capstan("get kept", lost[-1]), "(?m)^v$")
        for host in lost:
            host.wipe()
        for host in lost:
            host.start()
        for host in lost:  # the status shows every node
            wait_for_text(host.log, "lost its majority")
        for host in [n1, *lost] if kind == "cp" else lost:
            text = expect_everywhere(host, "lost its majority.*restore-backup --from-data-dir",
                                     "majority_lost")
            assert not re.search("election is in progress|is fetching it|PARTITION", text), text
        wait_for_text(lambda: n1.capstan("keyspace create x/ --mode=ap", check=False),
                      "lost its majority")


@case(["ap"], sample=lambda _: False)
def a_majority_that_was_removed_by_force_is_explained(mode):
    with Network(mode) as network:
        n1, *lost = network.found()
        n1.capstan("keyspace create a/ --mode=ap")
        for host in lost:
            host.power_off()
        for host in lost:
            wait_until(lambda: n1.capstan(f"members remove {host} --confirm={host} --force"))
        for read in (n1.status, lambda: n1.capstan("keyspace drop a/ --confirm=a/", check=False)):
            wait_for_text(read, "lost its majority")


@case(["cp"], sample=lambda _: False)
def a_majority_that_is_only_down_is_not_lost(mode):
    with Network(mode) as network:
        n1, n2, n3 = network.found()
        n2.wipe()
        n3.stop()
        n2.start()
        for host in (n1, n2):
            assert "lost its majority" not in expect_everywhere(host, "Start n3",
                                                                "peer_not_listening")
        n3.start()
        network.wait_healthy(n1, n2, n3)


@case(MODES, ["keyspace create a/ --mode=ap", "keyspace set --default --consistency=session",
              "keyspace set --default --scripts=write", "switch-mode --default --mode=cp"],
      sample=lambda _, command: "session" in command)
def only_the_command_that_starts_a_raft_log_says_so(mode, command):
    with Network(mode) as network:
        n1, = network.found(1)
        for line, starts in ((command, mode == "ap"), ("keyspace create b/ --mode=ap", False)):
            text = n1.capstan(line, check=False)
            assert bool(re.search("Raft log.*majority", text)) == starts, text


@case(["--cert-file", "--peer-trusted-ca-file"])
def a_certificate_warns_for_its_last_30_days(flag):
    lifetime = "days" if flag == "--cert-file" else "authority_days"
    with Network("cp") as network:
        network.enable_tls(**{lifetime: 29})
        n1, = network.found(1, wait=False)
        for read in (n1.log, n1.status):
            wait_for_text(read, f"{flag}.* expires on .*Replace")
        n1.wait_ready()
        expiry = re.search(rf'capstan_certificate_expiry_timestamp_seconds{{flag="{flag}"}} (\S+)',
                           n1.http("/metrics"))
        assert abs(float(expiry[1]) - time.time() - 29 * 86400) < 600, expiry
        network.issue(**{lifetime: 31})
        network.wait_healthy(n1)


@case(["cp"], sample=lambda _: False)
def an_expired_certificate_fails_readiness(mode):
    with Network(mode) as network:
        network.enable_tls()
        n1, = network.found(1)
        pair = Authority(n1.home).issue("short", "/CN=node", f"IP:{n1.ip}", lifetime=8)
        n1.sh(f"cp {pair} /etc/capstan/node.pem && cp {pair} /etc/capstan/node.key")
        for read in (n1.log, lambda: n1.http("/readyz")):
            wait_for_text(read, "--cert-file.* expired on ")
        network.issue()
        network.wait_healthy(n1)


main(jobs=2)
