"""The clusters and code blocks of docs/sharding.md."""

import contextlib
import re

from programs import RAFT_TIMINGS, ROOT
from cluster import Cluster

PAGE = (ROOT / "docs/sharding.md").read_text()


def blocks(language):
    return re.findall(rf"^```{language}\n(.*?)^```", PAGE, re.DOTALL | re.MULTILINE)


@contextlib.contextmanager
def two_shards(mode, *flags):
    """Yields two clusters at the page's addresses."""
    with contextlib.ExitStack() as stack:
        shards = []
        for network in ("127.0.1", "127.0.2"):
            shard = stack.enter_context(Cluster(mode, flags=[*RAFT_TIMINGS, *flags], start=False))
            for number, node in enumerate(shard.nodes, 1):
                node.host, node.port = f"{network}.{number}", 2379
            shard.use_current_member_list()
            shard.bootstrap()
            shards.append(shard)
        yield shards
