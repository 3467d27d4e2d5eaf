"""Replaces the pods of deploy/kubernetes.yaml under load, in the way that Kubernetes does.

The pods are local processes in network namespaces, with the manifest's command line, environment
and readiness probe. Every new pod has a new address.
"""

import contextlib
import itertools
import signal
import subprocess
import sys
import time
from types import SimpleNamespace
from urllib.parse import urlsplit

import old_release
from cluster import (DEADLINE, LARGE_VALUE, MODES, Cluster, Node, Skip, assert_equal, case,
                     happens_within, main, options, placements_of)
from load import Load
from model import Model
from old_release import V0_2

sys.path.append(str(old_release.ROOT / "tests" / "deploy"))
import manifests  # noqa: E402
import sandbox  # noqa: E402

STATEFUL_SET = manifests.kubernetes("StatefulSet")
BUDGET = manifests.kubernetes("PodDisruptionBudget")
GRACE_SECONDS = STATEFUL_SET["template"]["spec"].get("terminationGracePeriodSeconds", 30)
STALL_SECONDS = 1  # for which a new pod does not receive HUGE_VALUE, unless it reports readiness
HUGE_VALUE = LARGE_VALUE * 10  # exceeds the Raft log, so that only AP stores wait for it
TEST_ADDRESS = "10.0.0.254"

_addresses = (f"10.0.0.{number}" for number in itertools.count(1))
skip_reason = None


class Pod(Node):
    def __init__(self, cluster, ordinal):
        workload = manifests.pods(cluster.mode)[ordinal]
        super().__init__(cluster, workload.environment["POD_NAME"])
        workload.environment |= {"CAPSTAN_LAB": "true", "CAPSTAN_WAL_SEGMENT_BYTES": "4MiB"}
        self.machine = sandbox.Host(workload)
        self._probe = urlsplit(workload.probes["readiness"][-1])
        self.port = self._probe.port
        self.data = self.machine.home / "volume" / "data"
        self.log_path = self.machine.home / "log"
        self.in_service = False  # the Service sends new connections here

    def start(self, wait=True):
        self.host = next(_addresses)
        self.machine.workload.command[0] = self.program
        self.machine.start(self.host)
        self.process = self.machine.process
        self.cluster.publish_names()

    def signal(self, number):
        if self.running:
            self.process.send_signal(number)

    def ready(self):
        """The readiness probe. A kubelet may run it at any moment, so the tests run it often."""
        return self.check_running() and self.http(self._probe.path)[0] == 200

    def delete(self):
        self.in_service = False
        self.signal(signal.SIGTERM)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(GRACE_SECONDS)
        self.machine.power_off()
        self.cluster.publish_names()
        assert_equal(self.process.returncode, 0)

    def endpoint(self):
        """The pod as a client of the Service sees it. Open connections outlast its readiness."""
        def connect(**keywords):
            if not self.in_service:
                raise ConnectionRefusedError
            return self.connect(**keywords)
        return SimpleNamespace(connect=connect)


class StatefulSet(Cluster):
    def __init__(self, mode, program):
        if skip_reason:
            raise Skip(skip_reason)
        super().__init__(mode, placements_of(mode), STATEFUL_SET["replicas"], program=program)

    def __exit__(self, *error):
        super().__exit__(*error)
        for pod in self.nodes:
            pod.machine.close()

    def make_node(self, index):
        return Pod(self, index)

    def bootstrap(self):
        super().bootstrap()
        self.wait_voters()
        for pod in self.nodes:
            pod.in_service = True

    def publish_names(self):
        for pod in self.nodes:
            pod.machine.resolve([other.machine for other in self.running()])

    def replace(self, pods, program, lose_volumes=False):
        """Returns as soon as the new pods have passed one readiness probe."""
        for pod in pods:
            pod.delete()
            if lose_volumes:
                pod.wipe()
        for pod in pods:
            self.stall_copy(pod, HUGE_VALUE)
        for pod in pods:
            pod.program = program
            pod.start()
        if not happens_within(STALL_SECONDS, lambda: all(pod.ready() for pod in pods)):
            for pod in self.others(*pods):
                pod.lab("heal")
        for pod in pods:
            assert happens_within(DEADLINE, pod.ready), f"{pod} did not become ready"
            pod.in_service = True

    def roll_out(self, program):
        """The StatefulSet controller starts with the highest ordinal."""
        strategy = STATEFUL_SET["updateStrategy"]
        assert_equal(strategy["type"], "RollingUpdate")
        at_once = strategy.get("rollingUpdate", {}).get("maxUnavailable", 1)
        for pods in batches(self.nodes[::-1], at_once):
            self.replace(pods, program)
            time.sleep(STATEFUL_SET.get("minReadySeconds", 0))

    def drain(self):
        """Evicts every pod as early as the budget allows. Its local volume is lost."""
        for pods in batches(self.nodes, BUDGET["maxUnavailable"]):
            self.replace(pods, self.program, lose_volumes=True)


def batches(pods, size):
    return [pods[first:first + size] for first in range(0, len(pods), size)]


def check_under_load(mode, program, operation):
    with StatefulSet(mode, program) as cluster:
        model, load = Model(), Load(cluster.placements)
        model.populate(cluster)
        model.put(cluster.nodes[0], {placement.prefix + "huge": HUGE_VALUE
                                     for placement in cluster.placements if placement.mode == "ap"})
        model.verify(cluster)
        with load.on(*(pod.endpoint() for pod in cluster.nodes)):
            operation(cluster)
            cluster.heal()
        model.verify(cluster)
        load.verify(cluster)
        for pod in cluster.nodes:
            assert "data_loss" not in pod.status()["lifecycle"], pod.status()["lifecycle"]
        print("background writes:", {x: load.count(x) for x in ("ok", "failed", "unknown")})


@case(MODES, sample=lambda mode: mode == "cp")
def rolling_update(mode):
    check_under_load(mode, options.program, lambda cluster: cluster.roll_out(options.program))


@case(old_release.since(V0_2), MODES, sample=lambda *_: False)
def rolling_update_from(release, mode):
    check_under_load(mode, old_release.program(release),
                     lambda cluster: cluster.roll_out(options.program))


@case(MODES, sample=lambda mode: mode == "ap")
def drains_with_lost_volumes(mode):
    check_under_load(mode, options.program, StatefulSet.drain)


if __name__ == "__main__":
    if sys.argv[1:] and not sys.argv[1].startswith("-"):
        if not (skip_reason := sandbox.enter(sys.argv[1])):
            sandbox.shell(f"ip address add {TEST_ADDRESS}/24 dev switch; ip link set lo up")
    main()
