"""Crosses placements, data types, TTLs and authentication with operational events.

Every cluster carries all data types with all kinds of TTL in each of its placements. Before and
after the event, the visible state of every node must equal a model.
"""

import events
from cluster import DEFAULT_AP, PLACEMENTS, Cluster, case, main, placements_of
from load import Load
from model import Model

# An AP cluster without keyspaces has no Raft log, and so takes other code paths.
CLUSTERS = {"cp": placements_of("cp"), "ap": placements_of("ap"), "plain_ap": [DEFAULT_AP]}
AUTH = ["no_auth", "auth"]
FILES = [events.wal, events.backend]


def survives(placements, auth, happen, *arguments):
    with Cluster.of(*placements, auth=auth == "auth") as cluster:
        model, load = Model(), Load(placements)
        model.populate(cluster)
        model.write_expiring(cluster.nodes[0])
        cluster.wait_converged()
        # Events hit the last node: the Raft leader with authentication, and a follower without.
        for placement in placements:
            if placement.mode == "cp":
                leader = cluster.leader(placement)
                cluster.nodes.sort(key=lambda node: node is leader, reverse=auth != "auth")

        happen(cluster, model, load, *arguments)

        model.verify(cluster)
        load.verify(cluster)
        cluster.wait_ready(*cluster.nodes)
        model.write(cluster.nodes[-1])
        model.verify(cluster)
        cluster.wait_converged()
        for node in cluster.nodes:
            for placement in placements:
                assert not node.status(placement)["divergence_alarm"], f"{placement} on {node}"


def event_in_sample(happen, kind, auth):
    """Every event once, on alternating clusters."""
    index = events.EVENTS.index(happen)
    return kind == ["ap", "cp"][index % 2] and auth == AUTH[index % 4 == 2 or index == 3]


def damage_in_sample(file, how, placement, auth):
    """Every kind of damage once, and every placement."""
    index = FILES.index(file) * len(events.DAMAGES) + events.DAMAGES.index(how)
    return placement == PLACEMENTS[index - 1] and auth == "no_auth"


@case(events.EVENTS, CLUSTERS, AUTH, sample=event_in_sample)
def event(happen, kind, auth):
    survives(CLUSTERS[kind], auth, happen)


@case(FILES, events.DAMAGES, PLACEMENTS, AUTH, sample=damage_in_sample)
def damage(file, how, placement, auth):
    survives(CLUSTERS[placement.cluster_mode], auth, file, placement, how)


if __name__ == "__main__":
    main(jobs=3)
