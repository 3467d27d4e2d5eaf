"""A private etcd server, and a client of its JSON gateway."""

import base64
import http.client
import json
import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

from cluster import DEADLINE, HOST, Refused, Skip, free_port, wait_until

ROOT = Path(__file__).resolve().parents[3]
# CAPSTAN_TEST_ETCD_DIR selects another release. It holds etcd, etcdctl and possibly etcdutl.
TOOLS = os.environ.get("CAPSTAN_TEST_ETCD_DIR") or f"{os.environ['PATH']}:{ROOT}/build/etcd/usr/bin"
LOGINS = {"root": "root-secret", "reader": "reader-secret"}


def b64(data):
    return base64.b64encode(data if isinstance(data, bytes) else data.encode()).decode()


EVERYTHING = {"key": b64("\0"), "range_end": b64("\0")}


def tool(name):
    if path := shutil.which(name, path=TOOLS):
        return path
    raise Skip(f"{name} is not installed")


def snapshot_tool(*arguments):
    program = shutil.which("etcdutl", path=TOOLS) or tool("etcdctl")
    done = subprocess.run([program, "snapshot", *map(str, arguments)], env={"ETCDCTL_API": "3"},
                          capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 0, done.stderr
    return done.stdout


class Client:
    """Calls the JSON gateway of etcd or of a Capstan node."""

    def __init__(self, port, user=None, password=None):
        self.port, self.headers = port, {}
        if user:
            login = self.call("auth/authenticate", name=user, password=password or LOGINS[user])
            self.headers = {"Authorization": login["token"]}

    @contextmanager
    def post(self, path, body):
        connection = http.client.HTTPConnection(HOST, self.port, timeout=DEADLINE)
        try:
            connection.request("POST", "/v3/" + path, json.dumps(body), self.headers)
            response = connection.getresponse()
            if response.status != 200:
                raise Refused(f"{path}: {response.read().decode()}")
            yield response
        finally:
            connection.close()

    def call(self, path, **body):
        with self.post(path, body) as response:
            return json.load(response)

    def put(self, key, value="v", **fields):
        self.call("kv/put", key=b64(key), value=b64(value), **fields)

    def revision(self):
        return int(self.call("kv/range", key=b64("a"))["header"]["revision"])

    def keys(self, revision=0):
        try:
            return self.call("kv/range", **EVERYTHING, revision=revision).get("kvs", [])
        except Refused as error:
            if "has been compacted" in str(error):
                return "compacted"
            raise

    def events(self, first, last, prev_kv=False):
        """Replays the revisions from `first` to `last`, which must have an event."""
        events = []
        request = {**EVERYTHING, "start_revision": first, "prev_kv": prev_kv}
        with self.post("watch", {"create_request": request}) as response:
            while not events or int(events[-1]["kv"]["mod_revision"]) < last:
                result = json.loads(response.readline())["result"]
                assert not result.get("canceled"), result
                events += result.get("events", [])
        return events

    def leases(self):
        found = {}
        for lease in self.call("lease/leases").get("leases", []):
            reply = self.call("lease/timetolive", ID=lease["ID"], keys=True)
            assert int(reply["TTL"]) > int(reply["grantedTTL"]) - 600, reply
            found[lease["ID"]] = (reply["grantedTTL"], sorted(reply.get("keys", [])))
        return found

    def access(self):
        users = {name: self.call("auth/user/get", name=name).get("roles")
                 for name in self.call("auth/user/list").get("users", [])}
        roles = {name: self.call("auth/role/get", role=name).get("perm")
                 for name in self.call("auth/role/list").get("roles", []) if name != "root"}
        return users, roles

    def contents(self, compacted=0):
        """Everything that a migration must keep. Events start at the revision `compacted`."""
        revision = self.revision()
        history = {f"keys at {at}": self.keys(at) for at in range(1, revision + 1)}
        return {"revision": revision, **history, "leases": self.leases(), "access": self.access(),
                "events": self.events(max(compacted, 1), revision),
                "events with prev_kv": self.events(compacted + 1, revision, prev_kv=True)}


class Etcd:
    """A single etcd member, as a context manager. It starts empty or from a snapshot."""

    def __init__(self, directory, snapshot=None):
        self.port = free_port()
        self.data = directory / f"etcd-{self.port}"
        peer, client = f"http://{HOST}:{self.port + 1}", f"http://{HOST}:{self.port}"
        member = ["--name=e", f"--data-dir={self.data}", f"--initial-cluster=e={peer}",
                  f"--initial-advertise-peer-urls={peer}"]
        if snapshot:
            snapshot_tool("restore", snapshot, *member)
        self.command = [tool("etcd"), *member, f"--listen-peer-urls={peer}",
                        f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
                        "--heartbeat-interval=20", "--election-timeout=200", "--bcrypt-cost=4"]

    def __enter__(self):
        with open(f"{self.data}.log", "ab") as log:
            self.process = subprocess.Popen(["setpriv", "--pdeathsig=KILL", *self.command],
                                            env={}, stdout=log, stderr=log)
        wait_until(self.serves, "etcd to start")
        return self

    def serves(self):
        if self.process.poll() is not None:
            raise RuntimeError(Path(f"{self.data}.log").read_text(errors="replace")[-3000:])
        try:
            return Client(self.port).revision()
        except Refused as error:
            return "user name is empty" in str(error)

    def __exit__(self, *_):
        self.process.terminate()
        self.process.wait(DEADLINE)

    def save(self, user=None):
        path = self.data.with_suffix(".snapshot")
        login = [f"--user={user}:{LOGINS[user]}"] if user else []
        command = [tool("etcdctl"), f"--endpoints={HOST}:{self.port}", "--dial-timeout=60s", *login]
        subprocess.run([*command, "snapshot", "save", path], env={"ETCDCTL_API": "3"},
                       capture_output=True, check=True)
        return path
