"""A database gets a mode by its number, and its mode affects no other database."""

from cluster import MODES, assert_equal, cluster_case, eventually_equal, main

OTHER = {"cp": "ap", "ap": "cp"}
# The script has no keys, and writes keys that it does not declare.
SCRIPT = ("redis.call('set', 'by-script', 1) "
          "return {#redis.call('keys', '*'), #redis.call('scan', 0, 'count', 100)[2]}")


def run(node, database, *command, **keywords):
    return node.pipeline([("SELECT", database), command], **keywords)[1]


def modes(node):
    """The mode of the first three databases, as a client sees it."""
    replies = [run(node, database, "CAPSTAN", "KEYSPACE", "k") for database in range(3)]
    return [dict(zip(reply[::2], reply[1::2], strict=True))["mode"] for reply in replies]


@cluster_case(MODES, [0, 1], ["create", "switch"], flags=["--conditions=local"],
              sample=lambda _mode, database, verb: (database == 0) == (verb == "switch"))
def only_the_named_database_changes(cluster, mode, database, verb):
    node = cluster.nodes[0]
    for number in range(3):
        node.pipeline([("SELECT", number), ("SET", "k", number, "EX", 1000), ("HSET", "h", 1, 2)])
    command = {"create": ["keyspace", "create"], "switch": ["switch-mode"]}[verb]
    node.cli("switch-mode", f"--database={database}", f"--mode={OTHER[mode]}", "--dry-run")
    assert_equal(len(node.api("keyspaces")["keyspaces"]), 1)
    node.cli(*command, f"--database={database}", f"--mode={OTHER[mode]}")
    cluster.wait_ready()
    expected = [OTHER[mode] if number == database else mode for number in range(3)]
    for each in cluster.nodes:
        eventually_equal(lambda each=each: modes(each), expected)
    for number in range(3):
        assert_equal(run(node, number, "GET", "k"), str(number))
        assert_equal(run(node, number, "EVAL", SCRIPT, 0), [3, 3])
        assert_equal(run(node, number, "SCAN", 0), ["0", ["by-script", "h", "k"]])

    for channel in "__keyevent@{}__:expired", "__key*@{}__:*":
        listener = cluster.nodes[2].connect()
        listener.send_command("PSUBSCRIBE", *(channel.format(number) for number in range(3)))
        assert_equal([listener.read_response()[0] for _ in range(3)], ["psubscribe"] * 3)
        for number in range(3):
            run(cluster.nodes[2], number, "SET", "short", 1, "PX", 50)
            while (message := listener.read_response())[3] != "short" \
                    or not message[2].endswith("expired"):
                pass
            assert_equal(message[2], f"__keyevent@{number}__:expired")
        listener.disconnect()

    node.cli("switch-mode", f"--database={database}", f"--mode={mode}")
    eventually_equal(lambda: modes(node), [mode] * 3)


@cluster_case(MODES, flags=["--conditions=local"])
def a_cache_in_ap_serves_while_the_locks_in_cp_refuse(cluster, _mode):
    n1, _, n3 = cluster.nodes
    n1.cli("switch-mode", "--database=0", "--mode=ap", "--quota=64MiB", "--eviction=allkeys-lru")
    n1.cli("switch-mode", "--database=1", "--mode=cp")
    cluster.wait_ready()
    eventually_equal(lambda: modes(n3)[:2], ["ap", "cp"])
    eventually_equal(lambda: [run(n3, number, "CONFIG", "GET", "maxmemory")[1]
                              for number in (0, 1)], [str(64 << 20), "0"])
    cluster.partition(n3)
    assert_equal(run(n3, 0, "SET", "page", 1, "NX"), "OK")
    assert_equal(run(n3, 0, "EVAL", SCRIPT, 0), [2, 2])
    assert_equal(run(n3, 0, "SCAN", 0), ["0", ["by-script", "page"]])
    assert_equal(run(n3, 0, "KEYS", "*"), ["by-script", "page"])
    assert_equal(run(n3, 0, "FLUSHDB"), "OK")
    assert run(n3, 1, "SET", "lock", 1, "NX", check=False) != "OK"


@cluster_case(MODES)
def a_setting_of_one_database_keeps_the_inherited_ones(cluster, mode):
    node = cluster.nodes[0]
    node.cli("keyspace", "set", "--default", "--conditions=local")
    run(node, 2, "SET", "k", "v")
    assert "conditions" not in node.cli("keyspace", "show", "--database=2").stderr
    node.cli("keyspace", "set", "--database=2", "--quota=1MiB")
    cluster.wait_ready()
    eventually_equal(lambda: [run(node, number, "CONFIG", "GET", "conditions", "maxmemory")[1::2]
                              for number in (0, 2)], [["local", "0"], ["local", "1048576"]])
    assert_equal((modes(node), run(node, 2, "GET", "k")), ([mode] * 3, "v"))
    for number in "16", "-1", "x":
        done = node.cli("keyspace", "set", f"--database={number}", "--quota=1MiB", check=False)
        assert done.returncode == 2 and "--database" in done.stderr, done


main()
