"""BullMQ, Sidekiq and Celery resume through Sentinel discovery, and the cluster loses no job."""

from programs import RAFT_TIMINGS
from cluster import case, main
from queue_stores import Capstan
from queue_trial import trial

ROUNDS = 2


@case
def queues_survive_leader_kills_and_isolations():
    with Capstan(flags=RAFT_TIMINGS) as cluster:
        for library, result in trial(cluster, ROUNDS).items():
            print(f"  {library}: {result}")
            assert result["lost_backlog"] == 0, library
            assert result["lost_live"] == 0, library
            assert result["restarts"] == 0, library


main()
