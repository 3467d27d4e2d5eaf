"""Validates deploy/ with the real tools from PATH. A missing tool skips its check.

Usage: /usr/bin/python3 -B tests/deploy/validate.py
Tools: systemd-analyze; docker-compose; kube-apiserver, kubectl, etcd and openssl.
No container engine or existing Kubernetes cluster is contacted.
"""
import contextlib
import json
import os
import secrets
import shutil
import socket
import subprocess
import tempfile
import time
import unittest
from pathlib import Path

import manifests
import runner
from manifests import DEPLOY


def free_ports(count):
    with contextlib.ExitStack() as stack:
        return [stack.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]
                for _ in range(count)]


class RealTools(unittest.TestCase):
    def setUp(self):
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))
        # The user's kubeconfig, Docker context and ETCD_* variables must not reach the tools.
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(self.scratch),
                            "DOCKER_HOST": f"unix://{self.scratch}/no-engine"}

    def require(self, *tools):
        for tool in tools:
            if not shutil.which(tool):
                self.skipTest(f"{tool} is not installed")

    def attempt(self, *command, stdin=""):
        return subprocess.run(command, input=stdin, cwd=self.scratch, env=self.environment,
                              capture_output=True, text=True, timeout=120)

    def check(self, *command, stdin=""):
        result = self.attempt(*command, stdin=stdin)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        return result

    def start(self, *command):
        with open(self.scratch / "servers.log", "a") as log:
            process = subprocess.Popen(command, cwd=self.scratch, env=self.environment,
                                       stdout=log, stderr=log)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        return process

    def start_api_server(self):
        """Starts etcd and kube-apiserver on loopback and returns the kubectl command for them."""
        client_port, peer_port, port = free_ports(3)
        client, peer = f"http://127.0.0.1:{client_port}", f"http://127.0.0.1:{peer_port}"
        token = secrets.token_hex()
        (self.scratch / "tokens.csv").write_text(f"{token},test,test,system:masters\n")
        self.check("openssl", "genrsa", "-out", "accounts.key", "2048")
        self.start("etcd", f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
                   f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                   f"--initial-cluster=default={peer}")
        server = self.start(
            "kube-apiserver", f"--etcd-servers={client}", f"--secure-port={port}",
            "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none", "--cert-dir=.", "--token-auth-file=tokens.csv",
            "--service-cluster-ip-range=10.96.0.0/24", "--service-account-issuer=test",
            "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key")
        kubectl = ["kubectl", f"--server=https://127.0.0.1:{port}", f"--token={token}",
                   "--certificate-authority=apiserver.crt", "--namespace=staging"]
        deadline = time.monotonic() + 120
        while self.attempt(*kubectl, "get", "--raw=/readyz").returncode != 0:
            if server.poll() is not None or time.monotonic() > deadline:
                self.fail((self.scratch / "servers.log").read_text()[-4000:])
            time.sleep(1)
        return kubectl

    def test_systemd_unit(self):
        self.require("systemd-analyze")
        # `verify` requires the executable to exist, and the package need not be installed.
        unit = self.scratch / "capstan.service"
        unit.write_text((DEPLOY / unit.name).read_text().replace("/usr/bin/capstan", "/bin/true"))
        warnings = self.check("systemd-analyze", "verify", "--man=no", unit).stderr
        self.assertNotIn(unit.name, warnings)
        self.check("systemd-analyze", "security", "--offline=yes", "--threshold=20", unit)

    def test_compose_file(self):
        self.require("docker-compose")
        for variables in ({}, {"CAPSTAN_MODE": "cp"}, {"CAPSTAN_MODE": "ap"}):
            self.environment |= variables
            result = self.check("docker-compose", "-f", DEPLOY / "compose.yaml", "config",
                                "--format=json")
            services = json.loads(result.stdout)["services"]
            # Compose must derive the same processes that deploy_test.py runs.
            for workload in manifests.compose(variables):
                service = services[workload.hostname]
                # A container also inherits the variables of its image.
                container = manifests.image(workload.hostname, service["environment"])
                self.assertEqual(container.environment, workload.environment)
                self.assertEqual(service["command"], workload.command[1:])
                self.assertEqual(service["healthcheck"]["test"][1:], workload.probes["readiness"])
                build = service["build"]
                self.assertEqual(Path(build["context"], build["dockerfile"]), DEPLOY / "Dockerfile")

    def test_kubernetes_manifest(self):
        self.require("kube-apiserver", "kubectl", "etcd", "openssl")
        kubectl = self.start_api_server()
        self.check(*kubectl, "create", "namespace", "staging")
        self.check(*kubectl, "label", "namespace", "staging",
                   "pod-security.kubernetes.io/enforce=restricted",
                   "pod-security.kubernetes.io/warn=restricted")
        apply = [*kubectl, "apply", "--validate=strict", "--warnings-as-errors", "-f", "-"]
        manifest = (DEPLOY / "kubernetes.yaml").read_text()
        self.check(*apply, stdin=manifest)

        stored = self.check(*kubectl, "get", "statefulset", "capstan", "--output=json")
        spec = json.loads(stored.stdout)["spec"]
        self.assertEqual(manifests.pod(spec, "capstan-0", "cp"), manifests.pods("cp")[0])

        # No controller runs, so the test submits a pod as the StatefulSet controller would.
        volumes = [{"name": claim["metadata"]["name"], "persistentVolumeClaim": {"claimName": "c"}}
                   for claim in spec["volumeClaimTemplates"]]
        self.check(*kubectl, "create", "serviceaccount", "default")
        self.check(*apply, stdin=json.dumps({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "capstan-0"},
            "spec": spec["template"]["spec"] | {"volumes": volumes}}))

        # These mistakes prove that field validation and the security policy are active.
        for old, new, error in (("livenessProbe", "livenesProbe", "unknown field"),
                                ("runAsNonRoot: true", "runAsNonRoot: false", "PodSecurity")):
            result = self.attempt(*apply, "--dry-run=server", stdin=manifest.replace(old, new))
            self.assertNotEqual(result.returncode, 0)
            self.assertIn(error, result.stderr)


if __name__ == "__main__":
    runner.main()
