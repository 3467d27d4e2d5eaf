"""What is printed with --json fits its schema: answers.py PROGRAM SCHEMA.

On real nodes of both modes, through a cut: each kind of answer that the schema tells of is seen, and
each line of it is held against it.
"""
import json
import socket
import subprocess
import sys
import tempfile
import time

try:
    import jsonschema
except ImportError:
    print("skipped: no python3-jsonschema here\n0 passed, 0 failed, 1 skipped")
    sys.exit(77)

program, schema_path = sys.argv[1:]
with open(schema_path, encoding="utf-8") as file:
    schema = json.load(file)
jsonschema.Draft7Validator.check_schema(schema)
validator = jsonschema.Draft7Validator(schema)
kinds = {rule["if"]["properties"]["type"]["const"] for rule in schema["allOf"] if "type" in rule["if"]["properties"]}
seen, wrong = set(), []


def free_ports(count):
    """Pairs of neighbours: one for clients, the next for members."""
    held, ports = [], []
    while len(ports) < count:
        pair = [socket.socket() for _ in range(2)]
        held += pair
        try:
            pair[0].bind(("127.0.0.1", 0))
            pair[1].bind(("127.0.0.1", pair[0].getsockname()[1] + 1))
            ports.append(pair[0].getsockname()[1])
        except (OSError, OverflowError):
            pass
    for one in held:
        one.close()
    return ports


class Cluster:
    def __init__(self, mode, directory):
        self.ports = free_ports(3)
        join = ",".join(f"n{i + 1}=127.0.0.1:{port}" for i, port in enumerate(self.ports))
        self.nodes = [
            subprocess.Popen(
                [program, "serve", f"--mode={mode}", "--lab", f"--name=n{i + 1}", f"--listen=127.0.0.1:{port}",
                 f"--join={join}", f"--data-dir={directory}/{mode}{i}", "--log-level=error"], stdout=subprocess.DEVNULL)
            for i, port in enumerate(self.ports)]

    def run(self, *words):
        ends = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        return subprocess.run([program, *words, "--json", f"--endpoints={ends}"], capture_output=True, text=True, check=False)

    def until(self, fits, *words):
        for _ in range(200):
            said = self.run(*words)
            if fits(said):
                return said
            time.sleep(0.05)
        raise SystemExit(f"{' '.join(words)}: {said.stdout}{said.stderr}")


def look(answer):
    if isinstance(answer, dict):
        seen.add(answer.get("type"))
        for node in answer.get("nodes", []):
            look(node)


def check(cluster, *words):
    said = cluster.run(*words)
    lines = said.stdout.splitlines()
    if not lines:
        wrong.append(f"{' '.join(words)} prints nothing; {said.stderr}")
    for line in lines:
        try:
            answer = json.loads(line)
        except ValueError:
            wrong.append(f"{' '.join(words)} prints what is no JSON: {line}")
            continue
        look(answer)
        for error in validator.iter_errors(answer):
            wrong.append(f"{' '.join(words)}: {error.json_path}: {error.message}\n  {line}")


def try_all(mode, directory):
    cluster = Cluster(mode, directory)
    try:
        cluster.until(lambda said: said.returncode == 0, "put", "k", "v")
        for words in (
                ["put", "k", "w"], ["get", "k"], ["get", "none"], ["list"], ["incr", "n"], "txn put a 1 and get a".split(),
                ["redis", "sadd", "s", "a"], ["status"], ["members"], ["lease", "grant", "60"], ["lease", "list"],
                ["outcome", "n1:1:1"], ["user", "list"], ["auth", "status"], ["lab", "show"], ["plan", "cut", "n1", "/", "n2,n3"],
                ["explain", "k"], ["conflicts"], ["heal-report"], ["del", "k"]):
            check(cluster, *words)
        if mode == "cp":
            check(cluster, "keyspace", "create", "likes/", "--mode=ap")
            check(cluster, "keyspace", "list")
            check(cluster, "switch-mode", "likes/", "--mode=cp")
            check(cluster, "keyspace", "certificates", "likes/")
            check(cluster, "backup", f"{directory}/backup")
            check(cluster, "switch-mode", "likes/", "--mode=cp")
        cluster.run("lab", "cut", "n1", "/", "n2,n3")
        cluster.until(lambda said: '"outcome":"ok"' not in said.stdout, "put", "k", "mine", "--node=n1")
        check(cluster, "put", "k", "mine", "--node=n1")
        check(cluster, "put", "k", "theirs", "--node=n2")
        check(cluster, "status")
        cluster.run("lab", "heal")
        if mode == "ap":
            cluster.until(lambda said: "loser_id" in said.stdout, "conflicts")
        for words in (["conflicts"], ["explain", "k"], ["heal-report"], ["status"]):
            check(cluster, *words)
    finally:
        for node in cluster.nodes:
            node.kill()
            node.wait()


with tempfile.TemporaryDirectory() as scratch:
    for each in ("cp", "ap"):
        try_all(each, scratch)
    compared = subprocess.run([program, "compare", "--net=virtual", "--quick", "--json", f"--out={scratch}"],
                              capture_output=True, text=True, check=False)
    for error in validator.iter_errors(json.loads(compared.stdout)):
        wrong.append(f"compare: {error.json_path}: {error.message}")
if kinds - seen:
    wrong.append(f"the schema tells of what was never seen: {sorted(kinds - seen)}")
print("\n".join(wrong))
print(f"{1 if not wrong else 0} passed, {len(wrong)} failed")
sys.exit(bool(wrong))
