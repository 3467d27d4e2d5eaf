"""The commands `keyspace` and `switch-mode`."""

import json

from cluster import AP_IN_AP, AP_IN_CP, assert_equal, cluster_case, main


@cluster_case(on=AP_IN_CP, size=1)
def the_earlier_subcommand_names_are_aliases(cluster):
    node, = cluster.nodes
    node.cli("switch-mode", "a/", "--mode=cp")
    for new, old, *rest in ("stats", "scores"), ("reports", "certificates", "a/"):
        output = node.cli("keyspace", new, *rest).stdout
        assert "a/" in output, output
        assert_equal(node.cli("keyspace", old, *rest).stdout, output)


@cluster_case(on=AP_IN_CP, flags=["--election-timeout=1000"])
def a_dry_run_prints_json(cluster):
    node = cluster.leader()

    def plan(*arguments):
        done = node.cli("switch-mode", *arguments, "--dry-run", "--json", check=False)
        found = json.loads(done.stdout)
        return (done.returncode, found["would_switch"], found["blocked_by"], found["unreachable"],
                [entry["key"] for entry in found["blocking_keys"]])

    assert_equal(plan("a/", "--mode=cp"), (0, True, None, [], []))
    assert_equal(plan("a/", "--mode=ap"), (0, False, None, [], []))
    node.api("put", key="held", value="v", lease=node.api("lease_grant", ttl=600)["lease"])
    assert_equal(plan("--default", "--mode=ap"), (4, False, "keys", [], ["held"]))
    absent = cluster.others(node)[0]
    absent.kill()
    assert_equal(plan("a/", "--mode=cp"), (4, False, "unreachable", [absent.name], []))


@cluster_case([AP_IN_CP, AP_IN_AP])
def recent_removals_of_remove_wins_sets_do_not_block_a_switch(cluster, _placement):
    node = cluster.nodes[0]
    for *command, prefix in ("keyspace", "create", "a/part/"), ("switch-mode", "a/"):
        s, t = prefix + "s", prefix + "t"
        node.pipeline([("RW.ADD", s, "x", "y"), ("RW.REM", s, "x"),
                       ("RW.ADD", t, "x"), ("RW.CLEAR", t)])
        node.cli(*command, prefix, "--mode=cp")
        assert_equal(node.pipeline([("RW.MEMBERS", s), ("EXISTS", t)]), [["y"], 0])


main()
