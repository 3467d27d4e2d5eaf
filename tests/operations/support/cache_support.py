"""Helpers for the tests of quotas, eviction and INFO."""

from cluster import wait_until

MIB = 1 << 20


def info(node, *sections, database=0):
    text = node.pipeline([("SELECT", database), ("INFO", *sections)])[1]
    return dict(line.split(":", 1) for line in text.splitlines() if ":" in line)


def keyspace(node, placement):
    prefix = placement.prefix if placement.is_keyspace else ""
    return next(rule for rule in node.api("keyspaces")["keyspaces"] if rule["prefix"] == prefix)


def used_bytes(node, placement):
    return int(keyspace(node, placement).get("used_bytes", 0))


def set_quota(cluster, placement, quota, policy="noeviction"):
    """Returns when every running node has the setting."""
    selector = placement.prefix if placement.is_keyspace else "--default"
    cluster.running()[0].cli("keyspace", "set", selector, f"--quota={quota}",
                             f"--eviction={policy}")

    def setting(node):  # a keyspace without the options has neither field
        fields = keyspace(node, placement)
        return int(fields.get("quota", 0)), fields.get("eviction", "noeviction")
    for node in cluster.running():
        wait_until(lambda node=node: setting(node) == (quota, policy), f"the quota on {node}")
