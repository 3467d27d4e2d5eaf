"""BullMQ, Sidekiq and Celery resume through Sentinel discovery, and the cluster loses no job."""

from programs import RAFT_TIMINGS
from cluster import case, main
from queue_stores import Capstan
from queue_trial import trial

ROUNDS = 2
# No server can prevent these losses (docs/redis.md, "Jobs in delivery"). A kill can lose the reply
# to each BRPOP connection. Celery also discards a job that it has received but cannot record.
LOSSES_PER_KILL = {"BullMQ": 0, "Sidekiq": 2, "Celery": 1}
LOSSES_PER_ISOLATION = {"BullMQ": 0, "Sidekiq": 0, "Celery": 1}


@case
def queues_survive_leader_kills_and_isolations():
    with Capstan(flags=RAFT_TIMINGS) as cluster:
        for library, result in trial(cluster, ROUNDS).items():
            print(f"  {library}: {result}")
            assert result["lost_backlog"] == 0, library
            in_kills = result["lost_in_kills"]
            assert in_kills <= ROUNDS * LOSSES_PER_KILL[library], library
            assert result["lost_live"] - in_kills <= ROUNDS * LOSSES_PER_ISOLATION[library], library
            assert result["restarts"] == 0, library


main()
