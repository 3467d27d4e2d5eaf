"""Injects faults, and carries out the procedures of the manual.

A fault takes the deployment, the affected host and a function that waits during the outage.
"""

import itertools
import json
import os
import subprocess
import sys

import keyspaces
from cluster import NEWEST_VERSION, assert_equal, options, wait_until
from deployment import ROOT_LOGIN
from hosts import CONFIG, ROOT
from old_release import RELEASES

SLOW_LINK, BACKLOG_KEYS = "2mbit", 1000


def upgrade(site, *_):
    """docs/upgrade.md. The restart command hands each name to this process instead of ssh."""
    def versions():
        return {site.status(host)["cluster_version"] for host in site.hosts}

    assert_equal(versions(), {RELEASES[-1].cluster_version})
    back_up(site.hosts[0])
    requests = {f"upgrade {host}\n": host for host in site.hosts}
    command = [sys.executable, ROOT / "deploy/rolling-upgrade",
               "--endpoints=" + ",".join(host.url() for host in site.hosts),
               "--restart=echo upgrade $NODE_NAME && read reply"]
    with site.spawn(command, ROOT_LOGIN, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as script:
        for line in script.stdout:
            if host := requests.pop(line, None):
                host.install_program(options.program)
                host.sh("systemctl restart capstan")
                print(file=script.stdin, flush=True)
        assert_equal(script.wait(), 0)
    assert_equal(versions(), {NEWEST_VERSION})


def _kill(*hosts):
    for host in hosts:
        host.signal("KILL")
    wait_until(lambda: not any(host.running() for host in hosts), "the killed nodes to exit")


def kill(_site, host, wait):
    _kill(host)
    wait()
    host.start()


def kill_all(site, *_):
    _kill(*site.hosts)
    for host in site.hosts:
        host.start()


def _partition(site, host, others, wait):
    """Clients still reach every node."""
    logged = len(host.log())
    host.drop_packets_to(*others)
    for other in others:
        other.drop_packets_to(host)
    wait()
    for other in others:
        assert f"{other} is disconnected" in host.log()[logged:], f"{host} still reaches {other}"
    for each in site.hosts:
        each.drop_packets_to()


def isolate(site, host, wait):
    _partition(site, host, [other for other in site.hosts if other is not host], wait)


def cut_one_link(site, host, wait):
    _partition(site, host, [site.hosts[site.hosts.index(host) - 1]], wait)


def heal_over_slow_link(site, host, wait):
    """The host catches up with 1 MB more than it has missed. The loads fill half of its link."""
    source = site.hosts[site.hosts.index(host) - 1]
    keys = [f"soak/backlog/{number}" for number in range(BACKLOG_KEYS)]

    def write_backlog():
        values = [os.urandom(500).hex() for _ in keys]
        wait()
        wait_until(lambda: site.redis(source, "MSET", *itertools.chain(*zip(keys, values))),
                   "the backlog")

    with host.limited_to(SLOW_LINK):
        isolate(site, host, write_backlog)
        wait_until(lambda: site.redis(host, "EXISTS", *keys[::50]) == len(keys[::50]), "the heal")
    wait_until(lambda: site.redis(source, "DEL", *keys) is not None, "the delete of the backlog")


def create_keyspaces(site, *_):
    for keyspace in keyspaces.others(site.mode):
        for command in keyspace.commands(site.mode):
            site.hosts[0].capstan(f"{command} --timeout=50s")


def switch_mode(_site, host, _wait):
    """docs/switching.md."""
    prefix = keyspaces.SWITCHED.prefix
    modes = {rule["prefix"]: rule["mode"]
             for rule in json.loads(host.capstan("keyspace list --json"))["keyspaces"]}
    host.capstan(f"switch-mode {prefix} --mode={'ap' if modes[prefix] == 'cp' else 'cp'}")


def replace_disk(_site, host, wait):
    """docs/lifecycle.md. The node stops gracefully, so even an AP cluster must lose no write."""
    host.wipe()
    wait()
    host.start()


def back_up(host):
    host.sh("rm -f ../saved")
    report = json.loads(host.capstan("backup ../saved --json --timeout=50s").splitlines()[-1])
    assert not report.get("warnings"), report


def restore(site):
    """docs/backup.md. All disks are lost, and each member restores the last backup."""
    for host in site.hosts:
        host.wipe()
    for host in site.hosts:
        host.sh(f"capstan restore-backup ../saved --config={CONFIG}")
        host.start()
