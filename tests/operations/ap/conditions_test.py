"""Conditional writes in AP mode with --conditions=local.

redis_differential_test.py compares their results on one node with Redis.
"""

import json

from cluster import (AP_IN_AP, AP_IN_CP, DEFAULT_AP, Refused, assert_equal, cluster_case,
                     eventually_equal, main, wait_until)

AP_PLACEMENTS = [DEFAULT_AP, AP_IN_CP, AP_IN_AP]
METRIC = "capstan_condition_conflicts_total"
LOCK = "if redis.call('exists', KEYS[1]) == 0 then redis.call('set', KEYS[1], ARGV[1]) return 1 end"
# Each form is its set-up and its conditional commands. NODE differs between the two sides, and the
# last reply is true if the write was applied.
FORMS = {
    "set_nx": ([], ["SET KEY NODE NX"]),
    "set_nx_same_value": ([], ["SET KEY same NX PX 600000"]),
    "set_xx": (["SET KEY old"], ["SET KEY NODE XX"]),
    "setnx": ([], ["SETNX KEY NODE"]),
    "msetnx": ([], ["MSETNX KEY NODE"]),
    "hsetnx": ([], ["HSETNX KEY field NODE"]),
    "zadd_nx": ([], ["ZADD KEY NX NUMBER member"]),
    "zadd_gt": (["ZADD KEY 0 member"], ["ZADD KEY GT CH NUMBER member"]),
    "expire_nx": (["SET KEY old"], ["EXPIRE KEY NUMBER NX"]),
    "renamenx": ([], ["SET KEY-NODE NODE", "RENAMENX KEY-NODE KEY"]),
    "json_nx": ([], ["JSON.SET KEY $ NUMBER NX"]),
    "watch": (["SET KEY 0"], ["WATCH KEY", "MULTI", "SET KEY NODE", "EXEC"]),
    "script": ([], [["EVAL", LOCK, "1", "KEY", "NODE"]]),
}


def commands_of(forms, key, node):
    words = {"KEY": key, "KEY-NODE": f"{key}-{node}", "NODE": node.name,
             "NUMBER": 1000 * int(node.name[1:])}
    return [[words.get(word, word) for word in (form.split() if isinstance(form, str) else form)]
            for form in forms]


def selector(placement):
    return placement.prefix if placement.is_keyspace else "--default"


def set_conditions(cluster, placement, rule):
    cluster.nodes[0].cli("keyspace", "set", selector(placement), f"--conditions={rule}")
    for node in cluster.nodes:
        eventually_equal(lambda node=node: accepts(node, placement), rule == "local")


def accepts(node, placement):
    reply = node.redis("SET", placement.prefix + "probe-xx", 1, "XX", check=False)
    assert not isinstance(reply, Refused) or "--conditions=local" in str(reply), reply
    return not isinstance(reply, Refused)


def reported_keys(node):
    return {one["key"] for one in json.loads(node.cli("conflicts", "--json").stdout).get(
        "conditions", [])}


@cluster_case(AP_PLACEMENTS, sample=lambda placement: placement == DEFAULT_AP)
def each_refusal_names_the_setting_and_applies_nothing(cluster, placement):
    node = cluster.nodes[0]
    for name, (setup, forms) in FORMS.items():
        key = placement.prefix + name
        node.pipeline(commands_of(setup, key, node))
        reads = [("TYPE", key), ("PTTL", key)]
        before = node.pipeline(reads)
        replies = node.pipeline(commands_of(forms, key, node), check=False)
        refusal = next(reply for reply in replies if isinstance(reply, Refused))
        assert "--conditions=local" in str(refusal), (name, refusal)
        assert_equal(node.pipeline(reads), before)
    set_conditions(cluster, placement, "local")
    cluster.crash_and_restart()
    wait_until(lambda: all(accepts(node, placement) for node in cluster.nodes), "the setting")
    set_conditions(cluster, placement, "refuse")


@cluster_case(AP_PLACEMENTS, sample=lambda placement: placement != AP_IN_AP)
def two_successes_are_reported_and_sequential_ones_are_not(cluster, placement):
    n1, n2, n3 = cluster.nodes
    set_conditions(cluster, placement, "local")
    raced = {placement.prefix + name: form for name, form in FORMS.items()}
    for key, (setup, forms) in raced.items():
        n1.pipeline(commands_of(setup, key, n1) + commands_of(setup, key + "-once", n1))
        assert n1.pipeline(commands_of(forms, key + "-once", n1))[-1], key
    cluster.wait_converged()
    for key, (_, forms) in raced.items():
        n3.pipeline(commands_of(forms, key + "-once", n3))

    cluster.partition(n3)
    for node in n1, n3:
        for key, (_, forms) in raced.items():
            assert node.pipeline(commands_of(forms, key, node))[-1], (key, node)
        assert_equal(node.redis("HSETNX", placement.prefix + "fields", node.name, 1), 1)
    cluster.heal()
    cluster.wait_converged()

    assert_equal(reported_keys(n2), set(raced))
    assert max(node.metrics()[METRIC] for node in cluster.nodes) >= len(raced)
    lost = json.loads(n2.cli("conflicts", placement.prefix + "set_nx", "--json").stdout)
    winner = n2.redis("GET", placement.prefix + "set_nx")
    assert_equal({lost["conflicts"][0]["loser_value"], winner}, {"n1", "n3"})
    assert "condition" in n2.cli("conflicts", placement.prefix + "set_nx_same_value").stdout
    assert_equal(n2.redis("HLEN", placement.prefix + "fields"), 2)


@cluster_case(on=AP_IN_AP, flags=["--conditions=local"])
def a_keyspace_overrides_the_flag_and_scripts_keep_their_setting(cluster):
    node = cluster.nodes[0]
    assert accepts(node, DEFAULT_AP) and accepts(node, AP_IN_AP)
    set_conditions(cluster, AP_IN_AP, "refuse")
    assert accepts(node, DEFAULT_AP)
    node.cli("keyspace", "set", AP_IN_AP.prefix, "--scripts=write")
    eventually_equal(lambda: node.redis("EVAL", "return redis.call('set', KEYS[1], 1)", 1, "a/k"),
                     "OK")
    conditional = ("EVAL", "return redis.call('set', KEYS[1], 1, 'NX')", 1, "a/new")
    assert isinstance(node.redis(*conditional, check=False), Refused)
    node.cli("keyspace", "set", "--default", "--scripts=read")
    wait_until(lambda: isinstance(node.redis("EVAL", LOCK, 1, "d/lock", 1, check=False), Refused))
    assert accepts(node, DEFAULT_AP)


@cluster_case(on=AP_IN_CP, flags=["--conditions=local"])
def watch_sees_a_merged_write_and_a_switch(cluster):
    n1, n2, _ = cluster.nodes

    def commits_after(change):
        connection = n1.connect()
        connection.send_command("WATCH", "a/k")
        assert_equal(connection.read_response(), "OK")
        change()
        connection.send_packed_command(
            connection.pack_commands([("MULTI",), ("INCR", "a/commits"), ("EXEC",)]))
        reply = [connection.read_response() for _ in range(3)][-1]
        connection.disconnect()
        return isinstance(reply, list)

    def remote(*command):
        n2.redis(*command)
        cluster.wait_converged()

    def switch(mode):
        n1.cli("switch-mode", "a/", f"--mode={mode}")
        cluster.wait_ready()
        remote("SET", "a/k", mode)

    assert commits_after(lambda: remote("SET", "a/other", 1))
    assert not commits_after(lambda: remote("SET", "a/k", 1))
    assert not commits_after(lambda: remote("PEXPIRE", "a/k", 600_000))
    assert not commits_after(lambda: remote("DEL", "a/k"))
    assert not commits_after(lambda: switch("cp"))
    assert not commits_after(lambda: switch("ap"))
    assert commits_after(lambda: None)
    assert_equal(n1.redis("GET", "a/commits"), "2")


main()
