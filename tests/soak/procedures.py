"""Injects faults, and carries out the procedures of the manual.

A fault takes the deployment, the affected host and a function that waits during the outage.
"""

import json
import subprocess
import sys

from cluster import NEWEST_VERSION, assert_equal, options, wait_until
from deployment import ROOT_LOGIN
from hosts import CONFIG, ROOT
from old_release import RELEASES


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
