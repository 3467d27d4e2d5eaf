"""kube-apiserver moves from etcd 3.5 to three CP nodes, runs through faults, and moves back.

It also divides its resources between two clusters, with the flags of docs/sharding.md.
"""

import contextlib
import functools
import json
import re
import shlex
import time

from programs import RAFT_TIMINGS, Server, downloaded, run
from cluster import (HOST, Cluster, assert_equal, case, eventually_equal, free_port, main,
                     wait_until)
from kube_api import ApiError, ApiServer
from kube_model import (GONE, WATCH_FORMS, History, Lister, Loop, Resource, Watcher, state_of,
                        version_of)
from shards import blocks, two_shards

NAMESPACE = "/api/v1/namespaces/test"
RESOURCES = [Resource(f"{NAMESPACE}/configmaps", "v1", "ConfigMap"),
             Resource("/apis/example.com/v1/namespaces/test/widgets", "example.com/v1", "Widget"),
             Resource(f"{NAMESPACE}/secrets", "v1", "Secret", cached=False)]
WIDGET_DEFINITION = {
    "metadata": {"name": "widgets.example.com"},
    "spec": {"group": "example.com", "scope": "Namespaced",
             "names": {"plural": "widgets", "kind": "Widget"},
             "versions": [{"name": "v1", "served": True, "storage": True,
                           "schema": {"openAPIV3Schema": {"type": "object"}}}]}}
# kubespray's setting, which both stores read.
STORE_ENVIRONMENT = {"ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL": "5s"}
ISOLATION_SECONDS = 6  # a member without a leader ends its watches within this time
REVISION_BUMP = 1_000_000_000


def etcd_program(name):
    return downloaded("etcd35") / "usr/bin" / name


class Etcd(Server):
    def __init__(self, name, directory, snapshot=None):
        port = free_port()
        self.address, peer = f"{HOST}:{port}", f"http://{HOST}:{port + 1}"
        member = [f"--name={name}", f"--data-dir={name}", f"--initial-cluster={name}={peer}",
                  f"--initial-advertise-peer-urls={peer}"]
        if snapshot:
            run(directory, etcd_program("etcdutl"), "snapshot", "restore", snapshot, *member)
        super().__init__(name, directory, [
            etcd_program("etcd"), *member, f"--listen-peer-urls={peer}",
            f"--listen-client-urls=http://{self.address}",
            f"--advertise-client-urls=http://{self.address}"], STORE_ENVIRONMENT)

    def wait_ready(self):
        wait_until(lambda: self.check_running() and etcdctl(self.directory, self, "get", "key"),
                   f"{self.name} to answer")


def etcdctl(directory, member, *arguments):
    """`member` is an Etcd or a Capstan node. Returns the standard output, which is JSON."""
    return run(directory, etcd_program("etcdctl"), f"--endpoints={member.address}",
               "--write-out=json", *arguments)


def contents(directory, member):
    """Returns the revision, every key with its metadata, and the granted TTL of each lease."""
    reply = json.loads(etcdctl(directory, member, "get", "", "--prefix"))
    leases = {key["lease"] for key in reply["kvs"] if "lease" in key}
    ttls = {lease: json.loads(etcdctl(directory, member, "lease", "timetolive", f"{lease:x}"))
            ["granted-ttl"] for lease in leases}
    return {"revision": reply["header"]["revision"], "leases": ttls, "keys": reply["kvs"]}


def assert_same_contents(actual, expected):
    for field in ("revision", "leases"):
        assert_equal(actual[field], expected[field])
    assert_equal(len(actual["keys"]), len(expected["keys"]))
    for pair in zip(actual["keys"], expected["keys"]):
        assert_equal(*pair)


def create_events(api, prefix):
    """kube-apiserver attaches a lease to each Event. Returns their names."""
    names = {f"{prefix}-{number}" for number in range(20)}
    for name in names:
        api.call("POST", f"{NAMESPACE}/events", {
            "metadata": {"name": name}, "involvedObject": {"namespace": "test", "name": "pod"}})
    return names


def event_names(api):
    return {item["metadata"]["name"] for item in api.call("GET", f"{NAMESPACE}/events")["items"]}


def write_elsewhere(api):
    """Advances the store's revision, which a watch cache then learns only from a progress reply."""
    account = {"metadata": {"generateName": "unrelated-"}}
    return version_of(api.call("POST", f"{NAMESPACE}/serviceaccounts", account))


def wait_serving(api, histories):
    """Waits until the API server has reconnected and has filled its watch caches."""
    for history in histories:
        wait_until(lambda: history.read(api) and history.read(api, resourceVersion=0),
                   f"a list of {history.resource.kind}")


def fill(api, histories):
    api.call("POST", "/api/v1/namespaces", {"metadata": {"name": "test"}})
    api.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", WIDGET_DEFINITION)
    wait_serving(api, histories)
    for history, rounds in zip(histories, (200, 30, 30)):
        for _ in range(rounds):
            history.advance(api)


def mark(api, histories):
    """Returns the present point of each history, for check_marks()."""
    return [(history, history.check_list(api), len(history.events)) for history in histories]


def check_marks(api, marks):
    for history, version, position in marks:
        assert_equal(history.check_list(api, position, resourceVersion=version,
                                        resourceVersionMatch="Exact"), version)


def check_lists(api, histories):
    marks = mark(api, histories)
    for history in histories:
        recent = write_elsewhere(api)
        assert history.check_list(api) >= recent
        recent = write_elsewhere(api)
        assert history.check_list(api, resourceVersion=recent,
                                  resourceVersionMatch="NotOlderThan") >= recent

        # All pages show the state at the first one, despite the writes between them.
        position, path = len(history.events), history.resource.path
        limit = len(history.states[-1]) // 4
        pages = [api.call("GET", path, limit=limit)]
        while token := pages[-1]["metadata"].get("continue"):
            history.advance(api)
            pages.append(api.call("GET", path, limit=limit, **{"continue": token}))
        assert len(pages) >= 4
        items = [item for page in pages for item in page["items"]]
        assert_equal(history.position(state_of(items)), position)
    check_marks(api, marks)


@contextlib.contextmanager
def watching(api, histories):
    """Yields a watcher for every resource and form. Each starts behind the store's revision."""
    with contextlib.ExitStack() as stack:
        watchers = []
        for history in histories:
            history.check_list(api)  # the form "any version" may otherwise start in the past
            for form in WATCH_FORMS:
                write_elsewhere(api)
                watchers.append(stack.enter_context(Watcher(api, history, form)))
        yield watchers


def check_workload(title, api, histories, fault=lambda _: None, caches_may_expire=False):
    """Writes, lists and watches while fault(await_writes) runs, and then checks the results."""
    def await_writes():
        targets = [len(history.events) + 10 for history in histories]
        wait_until(lambda: all(len(history.events) >= target
                               for history, target in zip(histories, targets)), "further writes")

    def totals():
        return [sum(len(history.events) for history in histories),
                sum(history.retries for history in histories)]

    before = totals()
    listers = [Lister(api, history) for history in histories]
    with watching(api, histories) as watchers:
        with contextlib.ExitStack() as stack:
            for history, lister in zip(histories, listers):
                stack.enter_context(Loop(functools.partial(history.advance, api), pause=0.2))
                stack.enter_context(lister)
            await_writes()
            fault(await_writes)
            await_writes()
        for watcher in watchers:
            watcher.check(caches_may_expire)
    for lister in listers:
        lister.check()
    wait_serving(api, histories)
    check_lists(api, histories)
    writes, retries = (now - then for now, then in zip(totals(), before))
    print(f"{title}: {writes} writes, {retries} retries, "
          f"{sum(len(lister.lists) for lister in listers)} lists during the writes, "
          f"{len(watchers)} watches, {sum(watcher.expired for watcher in watchers)} expired",
          flush=True)


def kill_leader(cluster, await_writes):
    leader = cluster.leader()
    leader.kill()
    await_writes()
    cluster.start(leader)


def isolate(cluster, node, await_writes):
    cluster.partition(node)
    time.sleep(ISOLATION_SECONDS)
    await_writes()
    assert not node.ready(), f"{node} still has a quorum"
    cluster.heal()
    cluster.wait_ready()


def restore(cluster, file, *flags):
    for node in cluster.nodes:
        node.wipe()
    for node in cluster.nodes:
        cluster.run("restore-backup", file, *node.serve_flags(), *flags)
    cluster.start()


def check_restore(cluster, api, histories):
    """The running API server must drop the objects that were written after the backup."""
    cluster.leader().cli("backup", "earlier.backup")
    lengths = [len(history.events) for history in histories]
    with watching(api, histories) as watchers:
        for history in histories * 10:
            history.advance(api)
        for watcher in watchers:
            watcher.check()
        lost_marks = mark(api, histories)
        restore(cluster, "earlier.backup", f"--bump-revision={REVISION_BUMP}", "--mark-compacted")
        for history, length in zip(histories, lengths):
            history.roll_back(length)
            version, state = wait_until(lambda: history.read(api), "a list after the restore")
            assert_equal(history.position(state), length)
            assert version > REVISION_BUMP
            eventually_equal(lambda: history.read(api, resourceVersion=0)[1], state)
        for watcher in watchers:
            wait_until(lambda: watcher.expired, f"{watcher.name} to end with 410 Gone")
    for lost in lost_marks:
        try:
            check_marks(api, [lost])
        except ApiError as error:
            assert_equal(error.code, GONE)
        else:
            raise AssertionError("a revision from before the restore is still readable")


def check_faults(cluster, api, histories):
    check_workload("leader killed", api, histories, functools.partial(kill_leader, cluster))
    # The API server tolerates "no leader" on a cache's watch until 30 s after the first such error.
    # It then rebuilds the cache, whose clients get 410 Gone.
    leader = cluster.leader()
    for node in (leader, *cluster.others(leader)):
        check_workload(f"{node} ({node.status()['role']}) isolated", api, histories,
                       functools.partial(isolate, cluster, node), caches_may_expire=True)
    check_restore(cluster, api, histories)
    check_workload("after the restore", api, histories)


@case
def migrates_from_etcd_survives_faults_and_migrates_back():
    histories = [History(resource) for resource in RESOURCES]
    with Cluster("cp", flags=RAFT_TIMINGS, start=False) as cluster:
        directory = cluster.directory
        for node in cluster.nodes:
            node.env = STORE_ENVIRONMENT

        with Etcd("source", directory) as etcd:
            with ApiServer(directory, [etcd.address]) as api:
                fill(api, histories)
                old_events = create_events(api, "on-etcd")
                marks = mark(api, histories)
                check_workload("on etcd", api, histories)
            imported = contents(directory, etcd)
            etcdctl(directory, etcd, "snapshot", "save", "source.db")

        restore(cluster, "source.db")
        for node in cluster.nodes:
            assert_same_contents(contents(directory, node), imported)
        print(f"imported {len(imported['keys'])} keys at revision {imported['revision']}")

        with ApiServer(directory, [node.address for node in cluster.nodes]) as api:
            wait_serving(api, histories)
            check_marks(api, marks)
            assert_equal(event_names(api), old_events)
            new_events = create_events(api, "on-capstan")
            for lease in imported["leases"]:
                etcdctl(directory, cluster.leader(), "lease", "revoke", f"{lease:x}")
            assert_equal(event_names(api), new_events)

            check_faults(cluster, api, histories)
            marks = mark(api, histories)
            check_lists(api, histories)
        exported = contents(directory, cluster.leader())
        cluster.leader().cli("backup", "final.backup")
        cluster.stop()

        cluster.run("export-etcd", "final.backup", "target.db")
        with Etcd("target", directory, snapshot="target.db") as etcd:
            assert_same_contents(contents(directory, etcd), exported)
            print(f"exported {len(exported['keys'])} keys at revision {exported['revision']}")
            with ApiServer(directory, [etcd.address]) as api:
                wait_serving(api, histories)
                check_marks(api, marks)
                assert_equal(event_names(api), new_events)
                check_workload("back on etcd", api, histories)


def stored(shard, resource):
    keys = shard.leader().redis("KEYS", f"/registry/{resource}/test/*")
    return {key.rsplit("/", 1)[1] for key in keys}


def check_leader_kill(api, shard, history):
    def await_writes():
        target = len(history.events) + 10
        wait_until(lambda: len(history.events) >= target, "further writes")

    with Watcher(api, history, "after a list") as watcher:
        with Loop(functools.partial(history.advance, api), pause=0.2), \
                Lister(api, history) as lister:
            await_writes()
            kill_leader(shard, await_writes)
            await_writes()
        watcher.check()
    lister.check()
    history.check_list(api)


@case
def overrides_divide_resources_and_survive_leader_kills():
    servers, override = shlex.split(*blocks("text"))
    addresses = re.findall("http://([^,]+)", servers)
    config_maps, widgets, secrets = histories = [History(resource) for resource in RESOURCES]
    with two_shards("cp") as (first, second):
        with ApiServer(first.directory, addresses) as api:
            fill(api, [])
            old_events = create_events(api, "old")

        urls = override.partition("#")[2]
        overrides = f"{override},/configmaps#{urls},example.com/widgets#{urls}"
        with ApiServer(first.directory, addresses, [overrides]) as api:
            wait_serving(api, histories)
            new_events = create_events(api, "new")
            assert_equal(event_names(api), new_events)
            assert_equal(stored(first, "events"), old_events)
            assert_equal(stored(second, "events"), new_events)

            for history, resource, home, other in [(config_maps, "configmaps", second, first),
                                                   (widgets, "example.com/widgets", first, second),
                                                   (secrets, "secrets", first, second)]:
                history.advance(api)
                check_leader_kill(api, home, history)
                assert_equal(stored(home, resource), {name for name, _ in history.states[-1]})
                assert_equal(stored(other, resource), set())

            second.kill()
            for history in (widgets, secrets):
                history.advance(api)
                history.check_list(api)
            try:
                api.call("GET", "/readyz", decode=bytes)
            except ApiError as error:
                assert "[-]etcd-override" in str(error), error
            else:
                raise AssertionError("kube-apiserver is ready without its second cluster")
            second.start()
            assert_equal(wait_until(lambda: event_names(api), "the Events"), new_events)


if __name__ == "__main__":
    main()
