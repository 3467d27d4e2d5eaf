"""Runs the command lines, environments and probes of deploy/ as local processes.

Usage: /usr/bin/python3 -B tests/deploy/deploy_test.py PROGRAM
"""
import shlex
import socket
import subprocess
import sys
import time
import unittest

import manifests
import runner
import sandbox

TIMEOUT = 30
skip_reason = None


class KubernetesObjects(unittest.TestCase):
    def test_bootstrap_does_not_wait_for_readiness(self):
        spec = manifests.kubernetes("StatefulSet")
        peers = manifests.kubernetes("Service", spec["serviceName"])
        self.assertEqual(spec["podManagementPolicy"], "Parallel")
        self.assertEqual(peers["clusterIP"], "None")
        self.assertTrue(peers["publishNotReadyAddresses"])

    def test_a_new_image_replaces_one_pod_at_a_time(self):
        self.assertEqual(manifests.kubernetes("StatefulSet")["updateStrategy"],
                         {"type": "RollingUpdate"})

    def test_services_select_the_pods(self):
        spec = manifests.kubernetes("StatefulSet")
        for name in ("capstan", spec["serviceName"]):
            self.assertEqual(manifests.kubernetes("Service", name)["selector"],
                             spec["template"]["metadata"]["labels"])

    def test_disruption_budget_keeps_a_quorum(self):
        spec = manifests.kubernetes("StatefulSet")
        budget = manifests.kubernetes("PodDisruptionBudget")
        self.assertEqual(budget["selector"], spec["selector"])
        self.assertLess(budget["maxUnavailable"], spec["replicas"] / 2)


class Deployments:
    """The cases that run in both modes."""

    def setUp(self):
        if skip_reason:
            self.skipTest(skip_reason)
        self.hosts = []

    def start(self, workload):
        self.assertNotEqual(workload.uid, 0)
        host = sandbox.Host(workload)
        self.addCleanup(host.close)
        self.hosts.append(host)
        host.start(f"10.0.0.{len(self.hosts)}")
        return host

    def start_service(self, member=None):
        """Returns when the node has sent READY=1, as `systemctl start` does."""
        self.assertEqual(manifests.unit()["Type"], "notify")
        workload = manifests.service(self.mode, member)
        workload.environment["NOTIFY_SOCKET"] = f"/run/notify-{self.mode}-{member}"
        manager = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        manager.bind(workload.environment["NOTIFY_SOCKET"])
        manager.settimeout(TIMEOUT)
        host = self.start(workload)
        try:
            self.assertIn(b"READY=1", manager.recv(4096).splitlines())
        except TimeoutError:
            self.fail("the node did not send READY=1\n" + host.log())
        return host

    def publish(self, hosts):
        for host in self.hosts:
            host.resolve(hosts)

    def wait(self, description, condition):
        deadline = time.monotonic() + TIMEOUT
        while not condition():
            exited = any(h.process and h.process.poll() is not None for h in self.hosts)
            if exited or time.monotonic() > deadline:
                logs = "".join(f"\n{h.workload.hostname}:\n{h.log()}" for h in self.hosts)
                self.fail(f"expected {description}{logs}")
            time.sleep(0.05)

    def wait_for_probe(self, kind):
        for host in self.hosts:
            self.wait(f"the {kind} probe to pass on {host.address}", lambda: host.probe(kind))

    def check_replication(self, writer, key):
        self.wait(f"a write of {key}", lambda: writer.run("capstan", "put", key, "v") is not None)
        for host in self.hosts:
            if host.process:
                self.check_read(host, key)

    def check_read(self, host, key):
        self.wait(f"{key} on {host.address}", lambda: host.run("capstan", "get", key) == "v\n")

    def check_shutdown(self):
        for host in self.hosts:
            host.process.terminate()
            self.assertEqual(host.process.wait(TIMEOUT), 0, host.log())
            self.assertIn(f" {self.mode} ready", host.log())
            self.assertTrue(list(host.home.glob("volume/*/base.lmdb")), "no data on the volume")

    def test_unit_runs_and_reloads_the_sample_configuration(self):
        host = self.start_service()
        self.check_replication(host, "key")
        (path, config), = host.workload.files.items()
        host.write(path, config + 'log-format = "json"\n')
        reload = manifests.unit()["ExecReload"].replace("$MAINPID", str(host.process.pid))
        subprocess.run(shlex.split(reload), check=True)
        self.wait("a reload event in JSON", lambda: '"reloaded"' in host.log())
        self.check_shutdown()

    def test_units_start_one_after_another(self):
        for member in ("n1", "n2", "n3"):
            self.start_service(member)
        self.check_replication(self.hosts[0], "key")
        self.check_shutdown()

    def test_image_default_command(self):
        host = self.start(manifests.image("container", {"CAPSTAN_MODE": self.mode}))
        self.wait_for_probe("liveness")
        self.check_replication(host, "key")
        self.assertEqual(host.run("capstan", "get", "key", f"--endpoints={host.address}"), "v\n")
        self.check_shutdown()

    def test_compose_cluster(self):
        self.publish([self.start(w) for w in manifests.compose({"CAPSTAN_MODE": self.mode})])
        self.assertEqual(len(self.hosts), 3)
        self.wait_for_probe("readiness")
        self.check_replication(self.hosts[0], "key")
        self.check_shutdown()

    def test_pods_start_before_their_names_resolve(self):
        first, second, late = [self.start(pod) for pod in manifests.pods(self.mode)]
        self.wait_for_probe("startup")
        for host in self.hosts:
            self.assertTrue(host.probe("liveness"))
            self.assertFalse(host.probe("readiness"))
        self.publish([first, second])
        self.wait_for_probe("liveness")
        self.publish(self.hosts)
        self.wait_for_probe("readiness")
        self.check_replication(late, "key")
        self.check_shutdown()

    def test_pods_restart_with_new_addresses(self):
        self.publish([self.start(pod) for pod in manifests.pods(self.mode)])
        self.wait_for_probe("readiness")
        # Two pods move, so at least one is the accepting end of a peer connection.
        for index, host in enumerate(self.hosts[:2]):
            host.power_off()
            self.check_replication(self.hosts[2], f"during-{index}")
            host.start(f"10.0.0.{100 + index}")
            self.wait_for_probe("startup")
            self.publish(self.hosts)
            self.wait_for_probe("readiness")
            self.check_read(host, f"during-{index}")
            self.check_replication(host, f"after-{index}")
        self.check_shutdown()


class CpMode(Deployments, unittest.TestCase):
    mode = "cp"


class ApMode(Deployments, unittest.TestCase):
    mode = "ap"


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    skip_reason = sandbox.enter(sys.argv[1])
    runner.main()
