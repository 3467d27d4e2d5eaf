"""Deploys three secure hosts, and observes them from a fourth."""

import contextlib
import json
import re
import ssl
import subprocess

from cluster import wait_until
from connections import LOGIN, Redis, get
from hosts import DATA, PATH

ROOT_LOGIN = "root", "sesame"  # of Network.enable_auth()
DELAY = 0.002  # on the link of each node, so a round trip between two nodes takes 8 ms
MIB = 1 << 20
# The history and the caches must reach their final sizes early in a run.
SETTINGS = {"election-timeout": 3000, "heartbeat-interval": 200,
            "auto-compaction-retention": "30s", "memory-target-bytes": "64MiB"}
ALARMS = ["capstan_divergence_alarm", "capstan_data_loss_alarm", "capstan_store_corrupted"]


class Deployment:
    def __init__(self, network, program):
        self.network, self.mode = network, network.mode
        self.hosts = [network[number] for number in (1, 2, 3)]
        self._logged = dict.fromkeys(self.hosts, 0)
        network.enable_tls()
        self.authority = network.directory / "ca.pem"
        self.tls = ssl.create_default_context(cafile=self.authority)
        network[4].enter_network()
        for host in self.hosts:
            host.install_program(program)
            host.delay(DELAY)
        network.found()
        for command in (f"user add {':'.join(LOGIN)}", "role add soak",
                        "role grant soak readwrite soak/ --prefix", f"user grant {LOGIN[0]} soak"):
            self.hosts[0].capstan(f"{command} --timeout=50s")
        network.enable_auth(*self.hosts)

    @contextlib.contextmanager
    def spawn(self, command, login, **streams):
        """Runs a client program with a login and the CA."""
        with subprocess.Popen(
                ["setpriv", "--pdeathsig=KILL", *command, f"--cacert={self.authority}"], text=True,
                env={"PATH": PATH, "CAPSTAN_USER": ":".join(login)}, start_new_session=True,
                **streams) as process:
            try:
                yield process
            finally:
                process.kill()

    def redis(self, host, *command):
        with contextlib.closing(Redis(host, self.tls, ROOT_LOGIN)) as connection:
            return connection.call(command)[0]

    def status(self, host):
        return json.loads(get(host, self.tls, "/api/v1/status"))["status"]

    def leader(self):
        return wait_until(lambda: [host for host in self.hosts
                                   if self.status(host)["role"] == "leader"], "a leader")[0]

    def wait_ready(self):
        wait_until(lambda: all(get(host, self.tls, "/readyz") for host in self.hosts), "readiness")

    def wait_converged(self):
        self.network.wait_healthy(*self.hosts)

    def metrics(self, host):
        """The sum of each metric over its labels."""
        sums = {}
        for name, value in re.findall(r"(?m)^(\w+).* (\S+)$", get(host, self.tls, "/metrics")):
            sums[name] = sums.get(name, 0) + float(value)
        return sums

    def alarms(self):
        return [f"{host} has raised {name}" for host in self.hosts
                for name, value in self.metrics(host).items() if name in ALARMS and value]

    def above_quota(self, prefix, quota):
        pattern = rf'(?m)^capstan_keyspace_used_bytes{{.*"{prefix}".* (\S+)$'
        sizes = {host: float(re.search(pattern, get(host, self.tls, "/metrics"))[1])
                 for host in self.hosts}
        return [f"{prefix} has {size} bytes on {host}" for host, size in sizes.items()
                if size > quota]

    def new_log_errors(self):
        errors = []
        for host, start in self._logged.items():
            log = host.log()
            errors += [f"{host} logged {x}" for x in re.findall(r"(?m)^\S+ error .*", log[start:])]
            self._logged[host] = len(log)
        return errors

    def resources(self, host):
        metrics, blocks = self.metrics(host), 0
        for file in (host.home / DATA.lstrip("/")).rglob("*"):
            with contextlib.suppress(FileNotFoundError):  # the node recycles WAL segments
                blocks += file.stat().st_blocks
        return {"process": metrics["process_start_time_seconds"],
                "memory": metrics["capstan_anonymous_memory_bytes"] / MIB,
                "descriptors": metrics["process_open_fds"], "disk": blocks * 512 / MIB}
