"""A session store, a service registry and a cache on AP nodes, through outages longer than a TTL.

An expiry must not destroy a renewal that it has not seen, and must free memory without its peers.
"""

import contextlib
import random
import signal
import time

from cluster import (DEADLINE, Cluster, Refused, assert_equal, case, cluster_case,
                     eventually_equal, main, wait_until)
from renewals import KINDS, Application, words

LEVELS = ["local", "quorum"]
QUOTA = 32 << 20
VALUE = "v" * 10_000


def cluster_at(level):
    return Cluster("ap", flags=[f"--consistency={level}"])


def sleep_until(moment):
    time.sleep(max(0, moment - time.time()))


def write_backlog(node, megabytes):
    node.pipeline([("CAPSTAN", "CONSISTENCY", "local"),
                   *(("SET", f"backlog/{i}", VALUE) for i in range(100 * megabytes))])


def await_first_readiness(node):
    """Unlike Node.wait_ready(), it leaves the node no time to catch up further."""
    deadline = time.monotonic() + DEADLINE
    while node.check_running():
        with contextlib.suppress(OSError):
            if node.ready():
                return
        assert time.monotonic() < deadline, f"{node} is not ready"
        time.sleep(0.005)


@case(LEVELS)
def a_refused_write_keeps_a_renewed_key(level):
    with cluster_at(level) as cluster:
        n1, _, n3 = cluster.nodes
        n1.pipeline(words(kind.write, name, 1) for name, kind in KINDS.items())
        n1.pipeline(("EXPIRE", name, 6) for name in KINDS)
        lease = n1.api("lease_grant", ttl=6)["lease"]
        n1.api("put", key="service", value="up", lease=lease)
        old_deadline = time.time() + 6
        cluster.wait_converged()
        cluster.partition(n3)
        assert_equal(n1.pipeline(("EXPIRE", name, 3600) for name in KINDS), [1] * len(KINDS))

        def keep_alive():
            assert_equal(n1.api("lease_keep_alive", lease=lease)["ttl"], 6)

        while time.time() < old_deadline + 1:
            keep_alive()
            time.sleep(0.5)
        writes = [("SETNX", name, "other") for name in [*KINDS, "service"]]
        if level == "quorum":
            writes = [*(words(kind.write, name, 2) for name, kind in KINDS.items()),
                      ("SET", "service", "other")]
        for reply in n3.pipeline(writes, check=False):
            assert isinstance(reply, Refused) and "Not applied" in str(reply), reply
        cluster.heal()
        wait_until(lambda: n3.redis("SET", "healed", 1), "a write on n3")
        wait_until(lambda: keep_alive() or n1.redis("GET", "healed"), "the heal")
        for node in cluster.nodes:
            def state():
                keep_alive()
                return {name: (kind.decode(node.redis(*words(kind.read, name))),
                               node.redis("TTL", name) > 3000) for name, kind in KINDS.items()}
            eventually_equal(state, dict.fromkeys(KINDS, ([1], True)), f"the sessions on {node}")
            eventually_equal(lambda: keep_alive() or node.redis("GET", "service"), "up")


@case(LEVELS, sample=lambda level: level == "quorum")
def a_write_after_readiness_keeps_the_renewed_fields(level):
    with cluster_at(level) as cluster:
        (n1, _, n3), keys = cluster.nodes, [f"session/{i}" for i in range(200)]

        def on_all_keys(node, name, *arguments):
            return node.pipeline((name, key, *arguments) for key in keys)

        on_all_keys(n1, "HSET", "user", "ann")
        old_deadline = int(time.time()) + 10
        on_all_keys(n1, "EXPIREAT", old_deadline)
        cluster.wait_converged()
        n3.stop()
        assert_equal(on_all_keys(n1, "EXPIRE", 3600), [1] * len(keys))
        write_backlog(n1, 10)
        sleep_until(old_deadline + 1)
        n3.start(wait=False)
        await_first_readiness(n3)
        on_all_keys(n3, "HSET", "seen", 1)
        cluster.wait_converged()
        for node in cluster.nodes:
            sessions = on_all_keys(node, "HMGET", "user", "seen")
            assert_equal(sessions.count(["ann", "1"]), len(keys))


@cluster_case(on="ap")
def a_second_grant_does_not_end_a_renewed_lease(cluster):
    """An isolated node grants the ID again, and that grant expires before the heal."""
    n1, _, n3 = cluster.nodes
    lease = n1.api("lease_grant", ttl=4)["lease"]
    n1.api("put", key="service", value="up", lease=lease)

    def keep_alive_for(seconds):
        for _ in range(2 * seconds):
            ttl = n1.api("lease_keep_alive", lease=lease)["ttl"]
            assert_equal((ttl, n1.redis("GET", "service")), (4, "up"))
            time.sleep(0.5)

    cluster.wait_converged()
    cluster.partition(n3)
    keep_alive_for(5)
    n3.api("lease_grant", lease=lease, ttl=4)
    keep_alive_for(5)
    cluster.heal()
    keep_alive_for(6)


@cluster_case(["string", "hash"], on="ap", flags=[f"--quota-ap-bytes={QUOTA}"])
def a_cache_outlasts_a_stopped_member(cluster, kind):
    """The client writes four quotas at 10 MB/s or less, so at most 3 MB are live."""
    n1, n2, n3 = cluster.nodes
    n1.redis("SET", "kept", "v", "EX", 3600)
    time.sleep(2)  # a starting node waits this long for its peers before it frees values
    n3.stop()
    for batch in range(4 * QUOTA // (50 * len(VALUE))):
        start, commands = time.time(), []
        for key in (f"cache/{batch}/{i}" for i in range(50)):
            commands += ([("SET", key, VALUE, "PX", 300)] if kind == "string"
                         else [("HSET", key, "field", VALUE), ("PEXPIRE", key, 300)])
        refused = [x for x in (n1, n2)[batch % 2].pipeline(commands, check=False)
                   if isinstance(x, Refused)]
        assert not refused, f"after {batch * 50 * len(VALUE) >> 20} MiB: {refused[0]}"
        sleep_until(start + 0.05)
    assert n1.ready() and n2.ready()
    cluster.start(n3)
    cluster.wait_converged()
    for node in cluster.nodes:
        eventually_equal(lambda: node.redis("KEYS", "*"), ["kept"])


# An outage keeps the renewals of `home` from other nodes. It yields a function that returns those
# of them that a client can reach.
@contextlib.contextmanager
def isolated(cluster, _home, absent):
    cluster.partition(absent)
    yield lambda: [absent]
    cluster.heal()


@contextlib.contextmanager
def home_isolated(cluster, home, _absent):
    cluster.partition(*cluster.others(home))
    yield lambda: cluster.others(home)
    cluster.heal()


@contextlib.contextmanager
def stopped(_cluster, _home, absent):
    assert_equal(absent.stop(), 0)
    yield list
    absent.start(wait=False)


@contextlib.contextmanager
def killed(_cluster, _home, absent):
    absent.kill()
    yield list
    absent.start(wait=False)


@contextlib.contextmanager
def paused(_cluster, _home, absent):
    absent.signal(signal.SIGSTOP)
    yield list
    absent.signal(signal.SIGCONT)


@contextlib.contextmanager
def restarted_alone(cluster, _home, absent):
    def start():
        cluster.partition(*cluster.running())
        absent.start()
        return [absent]

    absent.kill()
    yield start
    cluster.heal()


OUTAGES = {"local": [home_isolated, killed, isolated, stopped, paused, restarted_alone],
           "quorum": [isolated, stopped, killed, paused, restarted_alone]}


def run_outage(cluster, application, outage, rng, restarts_home):
    """Returns whether most sessions and leases were renewed in time."""
    home, absent = rng.sample(cluster.nodes, 2)
    application.prepare(home)
    with outage(cluster, home, absent) as reach_absent_nodes:
        application.begin_outage()
        write_backlog(home, 2)
        if restarts_home:
            home.kill()
            home.start()
        application.outlast_the_old_deadlines()
        for node in reach_absent_nodes():
            application.visit(node)
    await_first_readiness(absent)
    application.visit(absent)
    return application.verify(cluster.nodes)


@case(LEVELS, ["short", "seed1", "seed2", "seed3"], sample=lambda _, run: run == "short")
def sessions_and_leases_survive_outages(level, run):
    rng = random.Random(f"{level} {run}")
    outages = OUTAGES[level][:2] if run == "short" else rng.sample(OUTAGES[level] * 2, k=10)
    with cluster_at(level) as cluster, Application(cluster.nodes[0], rng) as application:
        for outage in outages:
            restarts_home = run != "short" and rng.random() < 0.3
            while not run_outage(cluster, application, outage, rng, restarts_home):
                application.double_the_ttl()  # the machine was too busy for a meaningful round
        application.abandon_all(cluster.nodes)
        print(f"{level}/{run}: {dict(application.counts)}")


if __name__ == "__main__":
    main(jobs=2)
