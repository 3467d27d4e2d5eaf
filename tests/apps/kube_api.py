"""kube-apiserver on loopback, and a client for it."""

import contextlib
import http.client
import json
import secrets
import ssl
import urllib.parse

from programs import Server, downloaded, run
from cluster import DEADLINE, HOST, Refused, free_port, wait_until


class ApiError(Refused):
    def __init__(self, code, text):
        super().__init__(f"{code} {text}")
        self.code = code


class ApiServer(Server):
    """Secrets bypass the watch cache, so each of their lists and watches reaches the store."""

    def __init__(self, directory, store_addresses, flags=()):
        self.port, self._token = free_port(), secrets.token_hex()
        self._tls = None
        (directory / "tokens.csv").write_text(f"{self._token},test,test,system:masters\n")
        if not (directory / "accounts.key").exists():
            run(directory, "openssl", "genrsa", "-out", "accounts.key", "2048")
        super().__init__(f"kube-apiserver-{self.port}", directory, [
            downloaded("kubernetes") / "kube-apiserver",
            "--etcd-servers=" + ",".join(f"http://{address}" for address in store_addresses),
            f"--bind-address={HOST}", f"--advertise-address={HOST}", f"--secure-port={self.port}",
            "--endpoint-reconciler-type=none", "--cert-dir=.", "--token-auth-file=tokens.csv",
            "--service-cluster-ip-range=10.96.0.0/24", "--service-account-issuer=test",
            "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key", "--watch-cache-sizes=secrets#0",
            *flags])

    def wait_ready(self):
        def ready():
            self.check_running()
            self._tls = ssl.create_default_context(cafile=self.directory / "apiserver.crt")
            return self.call("GET", "/readyz", decode=bytes)
        wait_until(ready, "kube-apiserver to be ready", 3 * DEADLINE)

    def send(self, method, path, body=None, **query):
        """Returns a new connection that has sent the request."""
        connection = http.client.HTTPSConnection(HOST, self.port, context=self._tls,
                                                 timeout=DEADLINE)
        connection.request(method, f"{path}?{urllib.parse.urlencode(query)}",
                           body and json.dumps(body),
                           {"Authorization": f"Bearer {self._token}",
                            "Content-Type": "application/json"})
        return connection

    def call(self, method, path, body=None, decode=json.loads, **query):
        """Returns the decoded reply, or raises ApiError."""
        connection = self.send(method, path, body, timeout="10s", **query)
        try:
            return decode(accepted(connection).read())
        finally:
            connection.close()


def accepted(connection):
    """Returns the response, or raises ApiError."""
    response = connection.getresponse()
    if response.status >= 300:
        raise ApiError(response.status, response.read().decode(errors="replace"))
    return response


def watch_events(connection, response):
    """Yields the type and object of each event. An error event raises ApiError."""
    with contextlib.closing(connection):
        for line in response:
            event = json.loads(line)
            if event["type"] == "ERROR":
                raise ApiError(event["object"]["code"], event["object"]["message"])
            yield event["type"], event["object"]
