"""What is printed with --json fits its schema: answers.py PROGRAM SCHEMA.

On real nodes of both modes, through a cut: each kind of answer that the schema tells of is seen, and
each line of it is held against it.
"""
import json
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "operations/support"))
from cluster import Cluster, wait_until

try:
    import jsonschema
except ImportError:
    print("skipped: no python3-jsonschema here\n0 passed, 0 failed, 1 skipped")
    sys.exit(77)

program, schema_path = (Path(argument).resolve() for argument in sys.argv[1:])
with open(schema_path, encoding="utf-8") as file:
    schema = json.load(file)
jsonschema.Draft7Validator.check_schema(schema)
validator = jsonschema.Draft7Validator(schema)
kinds = {rule["if"]["properties"]["type"]["const"] for rule in schema["allOf"] if "type" in rule["if"]["properties"]}
seen, wrong = set(), []


def run(cluster, *words):
    ends = ",".join(node.address for node in cluster.nodes)
    return cluster.run(*words, "--json", f"--endpoints={ends}", check=False)


def look(answer):
    if isinstance(answer, dict):
        seen.add(answer.get("type"))
        for node in answer.get("nodes", []):
            look(node)


def check(cluster, *words):
    said = run(cluster, *words)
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
    with Cluster(mode, program=program) as cluster:
        wait_until(lambda: run(cluster, "put", "k", "v").returncode == 0, "a write")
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
        run(cluster, "lab", "cut", "n1", "/", "n2,n3")
        wait_until(lambda: '"outcome":"ok"' not in run(cluster, "put", "k", "mine", "--node=n1").stdout, "the partition")
        check(cluster, "put", "k", "mine", "--node=n1")
        check(cluster, "put", "k", "theirs", "--node=n2")
        check(cluster, "status")
        run(cluster, "lab", "heal")
        if mode == "ap":
            wait_until(lambda: "loser_id" in run(cluster, "conflicts").stdout, "a conflict")
        for words in (["conflicts"], ["explain", "k"], ["heal-report"], ["status"]):
            check(cluster, *words)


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
