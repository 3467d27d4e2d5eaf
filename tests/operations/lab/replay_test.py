"""Checks `capstan replay` against the clusters that it recorded, and its handling of bad input."""

import json
import subprocess
import tempfile
import time
from pathlib import Path

from cluster import (AP_IN_AP, AP_IN_CP, CP_IN_AP, DEFAULT_AP, DEFAULT_CP, Refused, assert_equal,
                     case, cluster_case, main, options, wait_until)

OLD_RECORDING = Path(__file__).parents[2] / "fixtures" / "incident-v1.jsonl"
STATUSES = ["writes", "survived", "superseded", "merged", "lost", "expired", "unaccounted"]
TOMORROW = int(time.time()) + 86_400

# Commands for the two sides of a partition. K is the key, and no "secret" may be recorded.
CONCURRENT = {
    "string": ("SET K secret1; APPEND K secret2", "SET K secret3"),
    "plain": ("SET K secret1; SET K secret2; SETNX K secret3", "MSET K secret4 K2 secret5"),
    "delete": ("SET K secret1; DEL K", "SET K secret2; RENAME K K2"),
    "counter": ("INCRBY K 5; DECR K", "INCR K; DEL K; INCR K"),
    "float": ("INCRBYFLOAT K 1.5", "INCRBYFLOAT K 2.5"),
    "set": ("SADD K secret1 secret2; SREM K secret2", "SADD K secret2 secret3; SMOVE K K2 secret3"),
    "hash": ("HSET K secret1 secret secret2 secret; HINCRBY K secret4 2",
             "HSET K secret2 secret5 secret3 secret; HINCRBY K secret4 3; HDEL K secret3"),
    "sorted": ("ZADD K CH 1 secret1 2 secret2; ZINCRBY K 2 secret3",
               "ZADD K 3 secret1 0 secret4; ZPOPMIN K; ZINCRBY K 1 secret3"),
    "json": ('JSON.SET K $ {"secret1":"secret","secret2":{"n":1}}; JSON.NUMINCRBY K .secret2.n 2',
             'JSON.SET K $ {"secret3":["secret"]}; JSON.SET K $.secret1 true; JSON.DEL K secret3'),
    "hyperloglog": ("PFADD K secret1 secret2", "PFADD K secret3"),
    "siblings": ("MV.SET K secret1", "MV.SET K secret2; MV.SET K secret3 CONTEXT"),
    "list": ("RPUSH K secret1 secret2 secret3; LREM K 1 secret2; LSET K 0 secret4",
             "LPUSH K2 secret5 secret6; LINSERT K2 AFTER secret6 secret7; BRPOP K2 1"),
    "flag": ("FLAG.ENABLE K", "FLAG.DISABLE K"),
    "extremes": ("MAX.SET K 5; MAX.SET K 3; MIN.SET K2 1", "MAX.SET K 4; MIN.SET K2 2"),
    "remove_wins": ("RW.ADD K secret1 secret2", "RW.REM K secret1"),
    "bounded": ("BOUNDED.ADD K 5; BOUNDED.TAKE K 2", "BOUNDED.ADD K 3; BOUNDED.TAKE K 3"),
    "ttl": ("SET K secret1 EX 9000; PERSIST K", f"SET K secret2; EXPIREAT K {TOMORROW}"),
}


def replay(*arguments, code=0):
    done = subprocess.run([options.program, "replay", *arguments], capture_output=True, text=True,
                          timeout=300)
    assert done.returncode == code, done
    if code:
        return done.stderr
    return json.loads(done.stdout) if "--json" in arguments else done.stdout


def isolate(cluster, isolated, placement=None):
    cluster.partition(isolated)
    for node in cluster.nodes:
        wait_until(lambda: node.status(placement)["reachable"] == (1 if node is isolated else 2))


def run_script(node, key, script):
    for command in script.split("; "):
        words = [{"K": key, "K2": key + "2"}.get(word, word) for word in command.split()]
        if words[-1] == "CONTEXT":
            words[-1] = node.redis("MV.GET", key)[0]
        node.redis(*words, check=words[0] != "SETNX")


@cluster_case([DEFAULT_AP, AP_IN_CP, AP_IN_AP], flags=["--record"],
              sample=lambda placement: placement != AP_IN_AP)
def agrees_with_heal_report(cluster, placement):
    n1, n2, _ = cluster.nodes
    for node in (n1, n2):  # a node may decrement only after it has synced with every member
        node.redis("BOUNDED.ADD", placement.prefix + "ready", 1)
        wait_until(lambda: node.redis("BOUNDED.GET", placement.prefix + "ready")[1] > 0)
    for node in cluster.nodes:  # heal-report includes earlier writes that are still unconfirmed
        wait_until(lambda: not any(peer["lacks"] for peer in node.status(placement)["peers"]))
    isolate(cluster, n1, placement)
    for name, scripts in CONCURRENT.items():
        for node, script in zip((n1, n2), scripts):
            run_script(node, f"{placement.prefix}t/{name}/k", script)
    n1.redis("SMEMBERS", placement.prefix + "t/set/k")
    cluster.heal()
    cluster.wait_converged()
    time.sleep(0.1)  # keeps the next read clear of the replayed reconciliation
    n1.redis("SMEMBERS", placement.prefix + "t/set/k")

    def settled_report():
        keyspace = placement.prefix if placement.is_keyspace else ""
        report = json.loads(n1.cli("heal-report", "--json", f"--keyspace={keyspace}").stdout)
        return report["settled"] and {status: report[status] for status in STATUSES}

    def agreed_report():  # the cleanup after a heal changes the report for about two seconds
        report = settled_report()
        assert_equal(replay(*arguments)["runs"][0]["heal_reports"], [report])
        return report

    directories = [node.data for node in cluster.nodes]
    arguments = [*directories, "--as=ap", "--json", f"--prefix={placement.prefix}t/"]
    expected = wait_until(agreed_report)
    assert expected["lost"] > 0 and expected["merged"] > 0, expected
    cluster.stop()
    result = replay(*arguments)
    [run] = result["runs"]
    assert_equal(run["heal_reports"], [expected])
    assert_equal([run[name] for name in STATUSES[1:]],
                 [expected[name] for name in STATUSES[1:]])
    assert_equal([run[name] for name in ("accepted", "refused")],
                 [result["recorded"][name] for name in ("accepted", "refused")])
    [sets] = replay(*directories, "--as=ap", "--json",
                    f"--prefix={placement.prefix}t/set/")["runs"]
    assert_equal((sets["lost"], sets["reads"], sets["stale_reads"]), (0, 2, 1))
    assert not any("secret" in (path / "incident.jsonl").read_text() for path in directories)


@cluster_case([DEFAULT_CP, CP_IN_AP], flags=["--record"],
              sample=lambda placement: placement == DEFAULT_CP)
def repeats_cp_commands(cluster, placement):
    node = cluster.nodes[0]
    for name, scripts in CONCURRENT.items():
        run_script(node, placement.prefix + name, "; ".join(scripts))
    assert isinstance(node.redis("BOUNDED.TAKE", placement.prefix + "bounded", 9, check=False),
                      Refused)
    cluster.stop()
    result = replay(node.data, "--as=cp", "--json")
    [run] = result["runs"]
    assert_equal((run["refused"], run["lost"], run["unaccounted"]), (1, 0, 0))
    assert_equal(run["accepted"], result["recorded"]["accepted"])


@cluster_case(on="cp", flags=["--record"])
def scripts_and_streams_need_cp_mode(cluster):
    node = cluster.nodes[0]
    run_script(node, "s", "XADD K * f secret; XGROUP CREATE K g 0")
    run_script(node, "s", "XREADGROUP GROUP g c STREAMS K >")
    node.redis("EVAL", "return redis.call('sadd', KEYS[1], 'secret')", 1, "k")
    node.redis("EVAL", "return redis.call('sadd', 'k', 'secret')", 0)
    node.redis("SADD", "k", "secret")
    cluster.stop()
    runs = replay(node.data, "--as=cp,ap", "--json")["runs"]
    assert_equal([(run["accepted"], run["refused"]) for run in runs], [(6, 0), (1, 5)])
    assert "secret" not in (node.data / "incident.jsonl").read_text()


@cluster_case([DEFAULT_CP, DEFAULT_AP], flags=["--record"])
def removal_ends_an_outage(cluster, placement):
    n1, n2, n3 = cluster.nodes
    isolate(cluster, n3)
    wait_until(lambda: n1.redis("SET", "a", "1"))
    n3.kill()
    cluster.remove(n3, *["--force"] * (placement == DEFAULT_AP))
    wait_until(lambda: n1.redis("SET", "a", "2"))
    cluster.wait_converged()
    time.sleep(0.5)  # a shutdown is dated back to the last heartbeat
    cluster.stop()
    text = replay(n1.data, n2.data)
    assert "n3 was removed" in text and "to the end" not in text, text
    for run in replay(n1.data, n2.data, "--as=cp,ap", "--json")["runs"]:
        assert run["equal_after_us"] >= 0 and run["unaccounted"] == 0, run


@case
def opens_a_recording_of_the_first_release():
    result = replay(OLD_RECORDING, "--as=ap", "--json")
    [run] = result["runs"]
    assert_equal((run["accepted"], run["lost"], run["merged"]), (6, 2, 2))
    text = replay(OLD_RECORDING)
    assert "overstated" in text and "to the end" not in text, text


@case
def errors_name_file_line_and_field():
    header = {"v": 2, "incident": "n1", "mode": "ap", "members": ["n1", "n2"]}
    request = {"at": 5, "took": 1, "op": "put", "key": "k", "outcome": "ok"}
    with tempfile.TemporaryDirectory(prefix="capstan-test-") as directory:
        path = Path(directory) / "n1.jsonl"
        for line, field, value in [(1, "v", 3), (1, "mode", "x"), (1, "members", [1]),
                                   (2, "at", "5"), (2, "at", 5.5), (2, "took", -1), (2, "op", "x"),
                                   (2, "key", None), (2, "outcome", 1), (2, "command", ["sadd"])]:
            lines = [dict(header), dict(request)]
            lines[line - 1][field] = value
            path.write_text("".join(json.dumps(one) + "\n" for one in lines))
            error = replay(path, code=2)
            assert f'{path}:{line}: field "{field}"' in error, error
        path.write_text('{"kind": "compare",\n"plan": {\n"seed": "7"}}')
        assert f'{path}:3: field "seed"' in replay(path, code=2)
        subprocess.run([options.program, "compare", "--workload=ycsb-c", "--quick", "--rate=5",
                        "--net=virtual", f"--out={directory}"], check=True, capture_output=True)
        assert "without --workload" in replay(*Path(directory).glob("*.json"), code=2)
        path.write_text(f"{json.dumps(header)}\n{json.dumps(request)}\n")
        assert "No recording of n2 was given" in replay(path)
    assert "already read" in replay(OLD_RECORDING, OLD_RECORDING, code=2)


main(jobs=2)
