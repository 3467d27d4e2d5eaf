"""A CP member catches up while writes continue."""

import threading

from cluster import CALL_ERRORS, DEFAULT_CP, assert_equal, cluster_case, main, wait_until

VALUE = "v" * 100_000


@cluster_case(on=DEFAULT_CP, flags=["--wal-segment-bytes=1MiB", "--election-timeout=2s"])
def one_snapshot_is_enough_while_writes_continue(cluster):
    leader = cluster.leader()
    member = cluster.others(leader)[0]
    member.wipe()
    leader.pipeline(("SET", f"k{number}", VALUE) for number in range(150))
    cluster.checkpoint()
    leader.lab("delay", to=[member.name], delay_micros=300_000, for_micros=600_000_000)
    stop = threading.Event()

    def write():
        """Moves 10 MB per round out of the in-memory window and the released WAL segments."""
        while not stop.is_set() and "snapshot_sent" not in leader.log():
            try:
                leader.pipeline([("SET", "load", VALUE)] * 100)
                leader.api("defragment")
            except CALL_ERRORS:
                pass
            stop.wait(0.5)

    member.start(wait=False)
    wait_until(lambda: "snapshot_begun" in leader.log(), "a snapshot")
    writer = threading.Thread(target=write)
    writer.start()
    try:
        wait_until(lambda: "snapshot_sent" in leader.log(), "the end of the snapshot")
    finally:
        stop.set()
        writer.join()
    cluster.heal()
    member.wait_ready()
    cluster.wait_converged()
    assert_equal(member.log(since_start=True).count("snapshot_installed"), 1)
    assert_equal(member.redis("GET", "k149"), VALUE)


main()
