"""Over a link with a capacity, every transfer ends and sends its data about once."""

import re
import time

from cluster import (AP_IN_CP, CP_IN_AP, DEADLINE, DEFAULT_AP, DEFAULT_CP, PLACEMENTS, assert_equal,
                     case, cluster_case, eventually_equal, main, wait_until)
from sites import Link, TwoSites, isolate

# By Mbit/s. At 1 Mbit/s, a slice of a sync takes longer than every timeout of the engines.
BACKLOG = {1: 1_500_000, 10: 5_000_000, 100: 20_000_000}
PATIENT = ["--election-timeout=1000"]  # a busy machine must not close the links


def partition(sites, size):
    sites.link.partition()
    sites.write(size)
    eventually_equal(lambda: sites.far[0].status(sites.placement)["reachable"], len(sites.far))
    sites.link.heal()


def restart(sites, size):
    for node in sites.far:
        node.kill()
    sites.write(size)
    sites.start(*sites.far, wait=False)


def join(sites, size):
    sites.write(size)
    sites.wait_for_far_site(DEADLINE)
    before = sites.link.bytes_to_far_site()
    node = sites.new_node()
    sites.nodes.append(node)
    node.member_flags = [f"--join={sites.near[0].address}"]
    node.start(wait=False)
    return before


def burst(sites, size):
    sites.write(size)


def disconnects(sites):
    return sum(node.log().count("peer_disconnected") for node in sites.near)


def check_transfer(sites, event, size, copies=1):
    """The link may carry 1.5 times the backlog, besides what the idle cluster sends."""
    idle = sites.link.bytes_to_far_site()
    time.sleep(1)
    before = sites.link.bytes_to_far_site()
    idle_rate = before - idle
    before = event(sites, size) or (0 if event is partition else before)
    began = time.monotonic()
    ended = sites.wait_for_far_site(DEADLINE + 2 * sites.link.seconds_for(copies * size))
    heartbeats = idle_rate * (ended - began)
    sent = sites.link.bytes_to_far_site() - before
    assert sent <= 1.5 * copies * size + heartbeats, f"the link has carried {sent} bytes"
    for node in sites.far:
        node.wait_ready()
        sites.check_values(node)
    return sent


SAMPLE = {(partition, 10, DEFAULT_AP), (restart, 10, DEFAULT_CP), (join, 10, DEFAULT_AP),
          (burst, 1, AP_IN_CP)}


@case([partition, restart, join, burst], BACKLOG, PLACEMENTS, sample=lambda *x: x in SAMPLE)
def a_backlog_crosses_once(event, megabits, placement):
    with Link(megabits) as link, TwoSites(link, placement, flags=PATIENT) as sites:
        check_transfer(sites, event, BACKLOG[megabits])
        if event is burst:
            assert_equal(disconnects(sites), 0)


@case([partition, restart, burst], BACKLOG, [DEFAULT_AP, AP_IN_CP],
      sample=lambda *x: x == (partition, 10, DEFAULT_AP))
def a_backlog_crosses_once_between_zones(event, megabits, placement):
    far = 3 if placement is DEFAULT_AP else 2  # the near site keeps the Raft quorum
    with (Link(megabits) as link,
          TwoSites(link, placement, near=3, far=far, zones=True, flags=PATIENT) as sites):
        sites.wait_for_zones()
        check_transfer(sites, event, BACKLOG[megabits])


@case(BACKLOG, [DEFAULT_AP, AP_IN_CP], sample=lambda *x: x == (10, DEFAULT_AP))
def a_new_node_copies_from_its_zone(megabits, placement):
    with Link(megabits) as link, TwoSites(link, placement, zones=True, flags=PATIENT) as sites:
        sites.wait_for_zones()
        sent = check_transfer(sites, join, BACKLOG[megabits])
        assert sent < BACKLOG[megabits] / 4, f"the link has carried {sent} bytes"


@case(BACKLOG, PLACEMENTS, sample=lambda *x: x == (10, AP_IN_CP))
def a_mode_switch_ends(megabits, placement):
    with Link(megabits) as link, TwoSites(link, placement, flags=PATIENT) as sites:
        check_transfer(sites, burst, BACKLOG[megabits])
        name = placement.prefix if placement.is_keyspace else "--default"
        for mode in ("cp", "ap") if placement.mode == "ap" else ("ap", "cp"):
            before = link.bytes_to_far_site()
            # A switch is refused until every node has finished the previous one.
            wait_until(lambda: sites.near[0].cli("switch-mode", name, f"--mode={mode}"))
            sites.wait_ready()
            sites.check_values(sites.far[0])
            sent = link.bytes_to_far_site() - before
            assert sent <= 1.5 * BACKLOG[megabits], f"the link has carried {sent} bytes"


@cluster_case([DEFAULT_AP, DEFAULT_CP, CP_IN_AP], flags=PATIENT,
              sample=lambda placement: placement is DEFAULT_AP)
def a_node_behind_an_injected_limit_reports_its_rate(cluster, placement):
    leader = cluster.leader(placement) if placement.mode == "cp" else cluster.nodes[0]
    slow = cluster.others(leader)[0]
    assert "limiting each link to 1 Mbit/s" in leader.cli("lab", "bandwidth", "1Mbit", slow).stderr
    assert f"limits its link to {slow} to 1 Mbit/s" in leader.cli("lab", "show").stdout
    leader.pipeline(("SET", f"{placement.prefix}{n}", "v" * 1000) for n in range(5000))

    def report():
        lag, = slow.status()["catch_up"]
        assert 50_000 < lag["bytes_per_second"] <= 130_000 and "remaining_micros" in lag, lag
        return slow.cli("status", check=False).stdout
    text = wait_until(lambda: slow.status().get("catch_up") and report(), "a report of the lag")
    assert re.search(rf"{slow} is \d+ (writes|log entries) behind\. It receives", text), text
    assert slow.metrics()["capstan_catch_up_behind"] > 0
    wait_until(lambda: " behind " in slow.log(), "the log message")
    leader.cli("lab", "bandwidth", "0", slow)
    eventually_equal(lambda: slow.status()["keys"], 5000)
    wait_until(lambda: "catch_up" not in slow.status(), "the end of the report")
    for rate in "5", "5MB", "5mbps", "fast", "1bit":
        assert leader.cli("lab", "bandwidth", rate, slow, check=False).returncode != 0, rate


@cluster_case([DEFAULT_AP, DEFAULT_CP], sample=lambda placement: placement is DEFAULT_CP)
def a_link_that_returns_slower_carries_its_backlog(cluster, placement):
    """At the default election timeout, a frame of the fast link's size would close the slow one."""
    leader = cluster.leader(placement) if placement.mode == "cp" else cluster.nodes[0]
    slow = cluster.others(leader)[0]
    leader.pipeline(("SET", f"before{n}", "v" * 1000) for n in range(5000))
    eventually_equal(lambda: slow.status()["keys"], 5000)
    leader.cli("lab", "cut", slow)
    wait_until(lambda: slow.status()["reachable"] == 1, "the partition")
    leader.pipeline(("SET", f"during{n}", "v" * 1000) for n in range(1000))
    leader.cli("lab", "bandwidth", "2Mbit", slow)
    leader.cli("lab", "cut", slow, "--for=100ms")
    eventually_equal(lambda: slow.status()["keys"], 6000)


isolate()
main(jobs=2)
