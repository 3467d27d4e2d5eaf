"""The operational events of matrix_test.py.

Each event starts on three converged nodes and ends with all members running. Background writes go
only to nodes that keep their disk, because AP mode may lose the unreplicated writes of a lost disk.
"""

import os
import re
import shutil
import subprocess
import time
from pathlib import Path

from cluster import Refused, Skip, free_port, wait_until
from model import UNMODELLED

MIB = 1 << 20
MARKER = "the damage goes into this value"


def ap_placements(cluster):
    return [placement for placement in cluster.placements if placement.mode == "ap"]


def can_log_in_alone(cluster):
    """A login to a CP cluster needs a quorum."""
    return cluster.mode == "ap" or not cluster.login


def write_on_survivor(cluster, model):
    cluster.wait_ready()
    model.write(cluster.running()[0])
    model.verify(cluster)


def refuses_writes(node, placement):
    reply = node.redis("SET", f"{placement.prefix}load/probe{time.time_ns()}", "", check=False)
    return isinstance(reply, Refused)


# ---- Restarts and lost disks

def clean_restart(cluster, model, load):
    with load.on(*cluster.nodes):
        cluster.restart()


def kill_before_checkpoint(cluster, model, load):
    with load.on(*cluster.nodes):
        model.write(cluster.nodes[1])
        cluster.crash_and_restart()


def kill_after_checkpoint(cluster, model, load):
    cluster.checkpoint()
    kill_before_checkpoint(cluster, model, load)


def wipe(cluster, model, load):
    n1, n2, n3 = cluster.nodes
    cluster.checkpoint()
    with load.on(n1, n2):
        n3.wipe()
        write_on_survivor(cluster, model)
        cluster.start()


def old_copy(cluster, model, load):
    """A node returns to an earlier copy of its directory, and writes before it reaches a peer."""
    n3 = cluster.nodes[2]
    n3.stop()
    copy = n3.copy_data()
    cluster.start()
    model.write(n3)
    model.verify(cluster)
    cluster.stop()
    n3.restore_data(copy)
    n3.start()
    if can_log_in_alone(cluster):
        for placement in ap_placements(cluster):
            wait_until(lambda: n3.redis("KEYS", placement.prefix + "*"), f"{placement} to open")
        model.update(n3, ap_placements(cluster))
    cluster.start()


def full_disk(cluster, model, load):
    """Another program uses up the reserve, and replication then needs more than the remainder."""
    n1, n2, n3 = cluster.nodes
    ballast = restart_on_small_disk(n3) / "ballast"
    model.verify(cluster)
    with load.on(*cluster.nodes):
        with open(ballast, "wb") as file:
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(ballast).free - 6 * MIB)
        for placement in cluster.placements:
            wait_until(lambda: refuses_writes(n3, placement), f"{placement} to pause writes")
            key = f"{placement.prefix}string/no_ttl/1/kept"
            wait_until(lambda: model.delete(n3, [key]) or True, f"a delete in {placement}")
        for placement in cluster.placements:
            for number in range(16):
                strings = {f"{placement.prefix}large/{number}": "x" * MIB}
                wait_until(lambda: model.put(n1, strings) or True, f"a write to {placement}")
        for placement in cluster.placements:
            key = f"{placement.prefix}string/no_ttl/2/kept"
            n3.check_running()
            if can_log_in_alone(cluster):
                assert n3.api("get", key=key, serializable=True)["kvs"], f"{key} is missing"
        ballast.unlink()
        cluster.wait_ready(*cluster.nodes)
    model.verify(cluster)
    model.delete(n2, [key for key in model.strings if "/large/" in key])


def restart_on_small_disk(node):
    """Moves the data to a tmpfs in a private mount namespace. Returns a path to its root."""
    disk = node.cluster.directory / "disk"
    disk.mkdir()
    shell = ["unshare", "--map-root-user", "--mount", "sh", "-ec"]
    mount = 'mount -t tmpfs -o size=320m tmpfs "$0"'
    if subprocess.run([*shell, mount, disk], capture_output=True).returncode != 0:
        raise Skip("mount namespaces are unavailable")
    node.stop()
    node.prefix = [*shell, mount + '; cp -a "$1" "$0/data"; shift; exec "$@"', disk, node.data]
    node.data = disk / "data"
    node.cluster.start()
    return Path(f"/proc/{node.process.pid}/root{disk}")


# ---- Membership

def member_add(cluster, model, load):
    with load.on(*cluster.nodes):
        cluster.add()


def member_remove(cluster, model, load):
    """The member is removed while it holds a backlog of unreplicated writes."""
    n3 = cluster.nodes[2]
    with load.on(*cluster.nodes):
        if can_log_in_alone(cluster):
            cluster.partition(n3)
            prefix = ap_placements(cluster)[-1].prefix
            model.put(n3, {f"{prefix}backlog/{number}": "x" * 10_000 for number in range(2000)})
            model.update(n3, ap_placements(cluster))
            cluster.heal()
            cluster.wait_connected()
        cluster.remove(n3)
        n3.kill()


def member_remove_while_down(cluster, model, load):
    n1, n2, n3 = cluster.nodes
    with load.on(n1, n2):
        remove_dead_member(cluster, n3)
        n3.start(wait=False)
        assert n3.wait_exit() == 0
        assert "was removed from the cluster" in n3.log(since_start=True)


def remove_dead_member(cluster, node):
    node.kill()
    wait_until(lambda: all(x.status()["reachable"] < len(cluster.nodes) for x in cluster.running()),
               f"{node} to be unreachable")
    cluster.wait_ready()
    cluster.remove(node)


def member_replace(cluster, model, load):
    """After a replacement, the old members get the new member list. One also loses its disk."""
    n1, n2, n3 = cluster.nodes
    with load.on(n1):
        remove_dead_member(cluster, n3)
        cluster.add()
        model.verify(cluster)
        cluster.wait_voters()
        cluster.use_current_member_list(n1, n2)
        n1.stop()
        cluster.start()
        n2.wipe()
        cluster.start()


def member_move(cluster, model, load):
    with load.on(*cluster.nodes):
        cluster.move(cluster.nodes[2])


def all_members_move(cluster, model, load):
    cluster.checkpoint(*cluster.nodes[:2])
    with load.on(*cluster.nodes):
        cluster.stop()
        for node in cluster.nodes:
            node.port = free_port()
        cluster.use_current_member_list()
        cluster.start()


# ---- Backups and mode switches

def backup_and_restore(cluster, model, load):
    backup = cluster.directory / "backup"
    with load.on(cluster.nodes[2]):
        acknowledged = load.snapshot()
        cluster.nodes[2].cli("backup", backup)
    load.roll_back_to(acknowledged)
    cluster.kill()
    for node in cluster.nodes:
        node.wipe()
        cluster.run("restore-backup", backup, *node.serve_flags())
    cluster.start()


def one_surviving_directory(cluster, model, load):
    """The other two nodes first return on empty disks, which must not harm the survivor."""
    *lost, survivor = cluster.nodes
    with load.on(survivor):
        model.write(survivor)
        # A CP write needs only a majority, which need not include the node that acknowledges it.
        # Without one of its peers, the survivor commits no entry that it has not stored.
        lost[0].kill()
        for key in (f"{x.prefix[:-1]}{UNMODELLED}stored" for x in cluster.placements):
            wait_until(lambda: survivor.redis("SET", key, 1), "a write without the lost node")
        cluster.kill()
    for node in lost:
        node.wipe()
    for node in (survivor, *lost):
        node.start()
    cluster.wait_connected()
    time.sleep(1)  # several election timeouts
    for node in lost:
        wait_until(lambda: not node.ready() or node.redis("GET", "d/string/no_ttl/shared"),
                   f"{node} to serve or to be unready")
    cluster.kill()
    first = cluster.new_node()
    cluster.nodes = [first]
    cluster.use_current_member_list()
    cluster.run("restore-backup", f"--from-data-dir={survivor.data}", *first.serve_flags())
    cluster.start()
    cluster.add()


def mode_switch(cluster, model, load):
    """Every placement goes to the other mode and back, with a restart after each switch."""
    for back in (False, True):
        with load.on(*cluster.nodes):
            for placement in cluster.placements:
                mode = placement.mode if back else {"cp": "ap", "ap": "cp"}[placement.mode]
                verb = "switch-mode" if placement.prefix in model.rules else "keyspace create"
                arguments = [*verb.split(), placement.prefix, f"--mode={mode}", "--siblings=keep"]
                # A switch is refused for a few seconds after another one, and after RW.REM.
                wait_until(lambda: cluster.nodes[0].cli(*arguments), "the mode switch")
                model.expect_keyspace(placement.prefix, mode)
        cluster.wait_ready()
        model.verify(cluster)
        model.write(cluster.nodes[1])
        cluster.restart()
        model.verify(cluster)


EVENTS = [clean_restart, kill_before_checkpoint, kill_after_checkpoint, wipe, old_copy, full_disk,
          member_add, member_remove, member_remove_while_down, member_replace, member_move,
          all_members_move, backup_and_restore, one_surviving_directory, mode_switch]


# ---- Damage to one file of one store

def bit_flip(path, offsets):
    with open(path, "r+b") as file:
        for offset in offsets:
            os.pwrite(file.fileno(), bytes([ord(MARKER[0]) ^ 1]), offset)


def truncation(path, offsets):
    os.truncate(path, offsets[0])


def deletion(path, _offsets):
    path.unlink()


DAMAGES = [bit_flip, truncation, deletion]


def damage_marked_file(paths, damage):
    """Damages the last file that holds MARKER. LMDB's free pages can hold further copies of it."""
    for path in reversed(paths):
        with open(path, "rb") as file:
            content = file.read(32 * MIB)  # base.lmdb is sparse and can be huge
        if offsets := [match.start() for match in re.finditer(MARKER.encode(), content)]:
            return damage(path, offsets)
    raise AssertionError(f"the marker is in none of {paths}")


def wal(cluster, model, load, placement, damage):
    """The damaged node and a stale node form a majority before the intact node returns."""
    n1, n2, n3 = cluster.nodes
    n2.kill()
    cluster.wait_ready()
    model.put(n3, {placement.prefix + "marker": MARKER})
    model.write(n3)
    model.verify(cluster)
    wait_until(lambda: n3.redis("WAIT", 1, 1000) >= 1, f"{n1} to store the writes")
    cluster.kill()
    damage_marked_file(n3.wal_segments(placement), damage)
    n2.start()
    n3.start()
    time.sleep(1.5)  # several election timeouts, in which the two must not elect a leader
    cluster.start(n1)


def backend(cluster, model, load, placement, damage):
    n1, n2, n3 = cluster.nodes
    model.put(n3, {placement.prefix + "marker": MARKER})
    cluster.checkpoint()
    # Fills the WAL segment with the marker, so that the second checkpoint releases it.
    for _ in range(5):
        model.put(n3, {placement.prefix + "large": "x" * MIB})
    model.delete(n3, [placement.prefix + "large"])
    cluster.checkpoint(n3)
    with load.on(n1, n2):
        n3.stop()
        damage_marked_file([n3.store(placement) / "base.lmdb"], damage)
        write_on_survivor(cluster, model)
        cluster.start()
        model.verify(cluster)
    quarantined = {path.parent for path in n3.data.rglob("*.damaged")}
    assert quarantined <= {n3.store(placement)}, f"an intact store was discarded: {quarantined}"
