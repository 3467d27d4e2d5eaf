"""On separate hosts, nodes and clients connect wherever they can."""

import json
import re
import sys

from cluster import MODES, assert_equal, case, happens_within, main, wait_until
from hosts import DATA, TLS, Network, wait_for_text

OWN_ENTRY_MISTAKES = {
    "no_name": {"name": None, "listen": "10.0.0.4", "join": "10.0.0.2"},
    "sample_name": {"name": "n1", "listen": "10.0.0.4", "join": "n2"},
    "wildcard": {"name": None, "listen": "0.0.0.0", "join": "10.0.0.2"},
    "loopback": {"name": "n1", "listen": "127.0.0.1", "join": "10.0.0.2"},
    "no_listen": {"name": None, "listen": None, "join": "10.0.0.2"},
    "two_entries": {"name": "n1", "listen": "10.0.0.4", "join": "n2,n1"},
}


def in_cp(mode, *_):
    return mode == "cp"


@case(MODES, ["plaintext", "tls"], sample=lambda mode, how: (mode == "cp") == (how == "tls"))
def a_join_never_founds_a_second_cluster(mode, how):
    with Network(mode) as network:
        if how == "tls":
            network.enable_tls()
        n1, n2 = network.found(2)
        n4 = network[4]
        for settings in OWN_ENTRY_MISTAKES.values():
            n4.write("journal", "")
            n4.start(settings)
            wait_for_text(n4.log, "another node answers there.*--name")
            wait_until(lambda: not n4.running(), "the exit")
            n4.sh(f"! test -e {DATA}")
        n4.start(name="n4", listen="n4", join="n2")
        network.wait_healthy(n1, n2, n4)


@case(["n4", "elsewhere"], sample=lambda name: name == "n4")
def a_join_with_its_own_certificate_never_founds(certified_name):
    with Network("cp") as network:
        network.enable_tls()
        network.found(2)
        n4 = network[4]
        n4.sh("openssl req -x509 -key /etc/capstan/node.key -subj /CN=n4 -CA ../ca.pem -CAkey "
              f"../ca.key -addext subjectAltName=DNS:{certified_name} -out /etc/capstan/node.pem")
        for _ in range(2):  # the second time, n2 has looked the name up
            n4.write("journal", "")
            n4.start(name=None, listen="n4", join="n2")
            wait_for_text(n4.log, "another node answers there")
            n4.sh(f"! test -e {DATA}")


TRANSLATED = {
    "behind_a_router": {"join": "10.0.1.7"},
    "hairpin": {"join": "10.0.0.8"},
    "floating": {"join": "10.0.0.7"},
    "named": {"join": "n1=10.0.0.7"},
    "advertised": {"join": "10.0.0.7", "advertise": "10.0.0.7"},
    "own_address": {"join": "10.0.0.1"},
}


@case(TRANSLATED, sample=lambda kind: kind == "floating")
def a_single_node_founds_at_its_address_in_join(kind):
    with Network("cp") as network:
        n1 = network[1]
        n1.sh(f"iptables -t nat -A OUTPUT -p tcp -d 10.0.0.8 --dport 2379 -j DNAT --to {n1.ip}")
        n1.start(TRANSLATED[kind], listen="0.0.0.0")
        n1.wait_ready()
        n1.capstan("put k v")


@case(MODES, sample=lambda _: False)
def a_node_that_founded_beside_a_dead_cluster_stops_writing(mode):
    with Network(mode) as network:
        n1, n4 = *network.found(1), network[4]
        n1.power_off()
        n4.start(name=None, listen=n4.ip, join=n1.ip)
        wait_for_text(n4.log, "cannot reach itself")
        n1.power_on()
        for read in (n4.log, n4.status, lambda: n4.http("/readyz"),
                     lambda: n4.capstan("put k v", check=False)):
            wait_for_text(read, "another node answers there")
        assert n1.ready()
        n1.stop()
        assert not happens_within(4, n4.ready)


@case(["other_ca", "plaintext", "slow"], sample=lambda obstacle: obstacle == "other_ca")
def an_empty_majority_waits_for_a_member_behind_tls(obstacle):
    with Network("ap", {"election-timeout": 2000}) as network:
        network.enable_tls()
        n1, *emptied = hosts = network.found()
        n1.capstan("put k v")
        for host in emptied:
            host.wipe()
            host.write("journal", "")
        if obstacle == "slow":
            n1.delay(0.15)
        elif obstacle == "other_ca":
            network.issue(hosts=emptied)
        for host in emptied:
            host.start(dict.fromkeys(TLS) if obstacle == "plaintext" else {})
        if obstacle != "slow":
            wait_for_text(lambda: emptied[0].http("/readyz"), "(waits for n1|n1 expects).* TLS")
            assert not happens_within(4, lambda: any(host.ready() for host in emptied))
            network.issue()
            for host in emptied:
                host.stop()
                host.start(TLS)
        network.wait_healthy(*hosts)
        for host in emptied:
            assert not re.search("(?s)state=serving.*state=rebuilding", host.log())
            assert_equal(host.capstan("get k"), "v")


@case(MODES, ["alone", "longer_list"], sample=lambda _, __: False)
def an_empty_member_rejoins_at_a_round_trip_of_300_ms(mode, flags):
    with Network(mode, {"election-timeout": 2000}) as network:
        network.enable_tls()
        n1, *_ = hosts = network.found(1)
        n1.capstan("put k v")
        for host in (network[2], network[3]):
            host.start(listen=host.ip, join=n1.ip)
            hosts.append(host)
            network.wait_healthy(*hosts)
        n1.wipe()
        n1.delay(0.15)
        n1.start({} if flags == "alone" else {"join": [host.ip for host in hosts]})
        assert "rejoining" in wait_for_text(n1.log, "(?s)ready: .*ready: ")
        network.wait_healthy(*hosts)
        assert_equal(n1.capstan("get k"), "v")


@case(MODES, ["hairpin", "no_hairpin"], sample=lambda *values: values == ("ap", "no_hairpin"))
def addresses_can_be_translated(mode, kind):
    with Network(mode) as network:
        n1, n2, n3 = network[1], network[2], network[3]
        for host in (n1, n2, n3):
            for target, public, port in ((n1, "10.0.0.7", 2379), (n3, "10.0.0.8", 4000)):
                for step in (0, 1) if host is not target or kind == "hairpin" else ():
                    host.sh(f"iptables -t nat -A OUTPUT -p tcp -d {public} --dport {port + step} "
                            f"-j DNAT --to {target.ip}:{2379 + step}")
        for host in (n1, n2):
            host.start(listen=host.ip, join="10.0.0.7,10.0.0.2")
        network.wait_healthy(n2, n1)
        n3.start(listen="0.0.0.0", advertise="10.0.0.8:4000", join=n2.ip)
        network.wait_healthy(n2, n1, n3)
        assert not happens_within(4, lambda: "warning" in n2.status())


@case(MODES, sample=in_cp)
def a_wildcard_listener_keeps_its_client_address_and_can_be_joined(mode):
    with Network(mode) as network:
        n1, *others = [network[number] for number in range(1, 5)]
        n1.start(listen="0.0.0.0")
        n1.wait_ready()
        members = others[0].capstan("members", n1)
        assert "http://127.0.0.1:2379" in members and "10.0.0.1:2380" in members, members
        query = "redis-cli -h n1 -p 2379 SENTINEL get-master-addr-by-name mymaster"
        wait_for_text(lambda: others[0].sh(query), "^127.0.0.1\n")
        wait_until(lambda: n1.capstan("put k v"))
        for host in others:
            host.start(listen=host.ip, join=n1.ip)
            host.wait_ready()
            wait_for_text(lambda: host.capstan("get k"), "(?m)^v$")


@case(MODES, sample=in_cp)
def a_wildcard_listener_advertises_the_host(mode):
    with Network(mode) as network:
        n1, *others = hosts = [network[number] for number in range(1, 5)]
        n1.start(listen="0.0.0.0", advertise=n1.ip)
        n1.wait_ready()
        assert "http://10.0.0.1:2379" in others[0].capstan("members", n1)
        query = "redis-cli -h n1 -p 2379 SENTINEL get-master-addr-by-name mymaster"
        wait_for_text(lambda: others[0].sh(query), "^10.0.0.1\n")
        for size, host in enumerate(others, 2):
            host.start(listen=host.ip, join=n1.ip)
            network.wait_healthy(*reversed(hosts[:size]))


@case
def commands_reach_a_single_node_through_a_forwarded_port():
    with Network("ap") as network:
        n1, n2 = network[1], network[2]
        n1.start(listen="0.0.0.0", advertise="127.0.0.1")
        n1.wait_ready()
        assert n2.status(n1).endswith("converged")
        for command in ("put k v --node=n1", "conflicts", "heal-report"):
            n2.capstan(command, n1)
        assert "http://127.0.0.1:2379" in n2.capstan("members", n1)


@case(MODES, ["refuses", "hangs"], sample=in_cp)
def links_return_while_the_name_server_fails(mode, failure):
    with Network(mode, debian=False) as network:
        hosts = network.found(by_name=True)
        for host in hosts:
            if failure == "hangs":
                host.write("resolv.conf", "nameserver 10.0.0.9\noptions timeout:30 attempts:5\n")
            host.resolve([])
        for paused in hosts[1:]:
            before = hosts[0].log().count(f"{paused} is disconnected")
            paused.signal("STOP")
            wait_until(lambda: hosts[0].log().count(f"{paused} is disconnected") > before)
            paused.signal("CONT")
        for host in hosts:
            wait_for_text(lambda: host.http("/metrics"), "\ncapstan_members_reachable 3")
            wait_until(lambda: host.capstan("put k v"))


@case(MODES, sample=lambda _: False)
def a_new_address_behind_a_name_replaces_the_last_good_one(mode):
    with Network(mode, debian=False) as network:
        n1, n2, n3, n4 = *network.found(by_name=True), network[4]
        n3.stop()
        n3.power_off()
        n4.sh("mv ../n3/var .")
        for host in (n1, n2, n4):
            host.resolve([("n1", n1.ip), ("n2", n2.ip), ("n3", n4.ip)])
        n4.start(n3.settings)
        network.wait_healthy(n1, n2, n4)


@case(MODES, ["powered_off", "frozen"], ["plaintext", "secure"],
      sample=lambda *values: values == ("cp", "powered_off", "plaintext"))
def commands_pass_over_a_silent_host(mode, state, how):
    with Network(mode) as network:
        if how == "secure":
            network.enable_tls()
        n1, n2, n3 = network.found()
        if how == "secure":
            network.enable_auth(n1, n2, n3)
        n1.power_off() if state == "powered_off" else n1.signal("STOP")
        wait_until(lambda: n2.capstan("put k 1"))
        for command in ("put k 2", "get k", "get k --node=n3", "redis INCR n", "lease grant 60",
                        "members", "keyspace list", "backup file", "status"):
            n2.capstan(command, n1, n2)
        for command in ("conflicts", "heal-report", "explain k") if mode == "ap" else ():
            assert "n1" in n2.capstan(command, n1, n2)
        assert_equal(n2.capstan("redis GET n"), "1")


@case
def an_unsent_write_has_failed():
    with Network("cp") as network:
        for endpoints in (["n2"], ["n2", "n3"], ["n2", "n1", "nowhere"]):
            reply = json.loads(network[1].sh(
                f"capstan put k v --json --timeout=500ms --endpoints={','.join(endpoints)}", False))
            assert_equal((reply["outcome"], reply["reason"]), ("failed", "unreachable"))
            assert all(f"{name}:2379" in reply["detail"] for name in endpoints), reply


@case
def a_client_passes_over_a_silent_address_of_a_name():
    with Network("cp") as network:
        network.found(1)
        client = network[2]
        client.resolve([("store", "10.0.0.3"), ("store", "10.0.0.1")])
        client.sh("export RESOLV_MULTI=on")
        assert client.sh("getent ahostsv4 store").startswith("10.0.0.3")
        client.sh("capstan put k v --endpoints=store")


@case(MODES, sample=in_cp)
def tls_peers_connect_at_a_round_trip_of_300_ms(mode):
    with Network(mode, {"election-timeout": None}) as network:
        network.enable_tls()
        network[3].delay(0.15)
        n1, _, n3 = network.found(wait=False)
        wait_until(lambda: n3.capstan("put k v"))
        wait_for_text(lambda: n1.capstan("get k"), "^v$")
        if mode == "cp":
            wait_for_text(n1.status, r"round trip to n3 takes \d+ ms.*--election-timeout")


@case(MODES, sample=lambda _: False)
def a_tls_node_joins_at_a_round_trip_of_300_ms(mode):
    with Network(mode, {"election-timeout": 2000}) as network:
        network.enable_tls()
        n1, n2 = network.found(2)
        n1.capstan("put k v")
        n1.capstan("members add 10.0.0.3:2380")
        n3 = network[3]
        n3.delay(0.15)
        n3.start({"initial-cluster-state": "existing",
                  "listen-client-urls": "https://10.0.0.3:2379",
                  "listen-peer-urls": "https://10.0.0.3:2380",
                  "initial-cluster": ",".join(f"{x}=https://{x.ip}:2380" for x in (n1, n2, n3))})
        network.wait_healthy(n1, n2, n3)
        assert_equal(n3.capstan("get k"), "v")


# Lets a process run for 100 ms of every 1.2 s, at the given offset.
STARVE = """
import os, signal, sys, time
while True:
    os.kill(int(sys.argv[1]), signal.SIGSTOP)
    open("starved", "w").close()
    time.sleep(1.2 - (time.time() + float(sys.argv[2])) % 1.2)
    os.kill(int(sys.argv[1]), signal.SIGCONT)
    time.sleep(0.1)
"""


@case(MODES, sample=in_cp)
def tls_peers_connect_on_a_starved_cpu(mode):
    with Network(mode, {"election-timeout": None}) as network:
        network.enable_tls()
        network[2].power_off()
        hosts = network.found(2, wait=False)
        for host, offset in zip(hosts, (0, 0.6)):
            wait_for_text(host.log, "ready: clients")
            host.sh(f"{sys.executable} -c '{STARVE}' $(cat pid) {offset} >/dev/null 2>&1 &")
            wait_for_text(lambda: host.sh("ls"), "starved")
        network[2].power_on()
        for host in hosts:
            wait_for_text(host.log, "peer_connected")


@case(MODES, sample=in_cp)
def the_dashboard_trusts_the_peer_ca(mode):
    with Network(mode) as network:
        network.enable_tls()
        n1, *_ = network.found()
        wait_for_text(lambda: n1.http("/api/v1/events", seconds=1), r'(.*"silent_ms":\d+){3}')


@case(MODES, sample=in_cp)
def a_moved_member_stays_ready(mode):
    with Network(mode) as network:
        n1, n2, n3, n4 = *network.found(), network[4]
        n3.stop()
        n4.sh("mv ../n3/var .")
        wait_until(lambda: n1.capstan("put k v"))
        n4.start(name="n3", join=[n1.ip, n2.ip, n4.ip])
        network.wait_healthy(n1, n2, n4)
        assert not happens_within(3, lambda: "MTU" in n4.log())


main(jobs=2)
