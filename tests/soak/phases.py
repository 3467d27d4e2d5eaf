"""Divides a soak test into phases. Each runs all loads, and ends with an audit of every node."""

import collections
import contextlib
import itertools
import json
import random
import time
from concurrent.futures import ThreadPoolExecutor

import applications
import keyspaces
import procedures
import trend
from clients import LONG_TTL_MS, SHORT_TTL_MS, Clients
from write_model import OK_LOCAL, OUTCOMES

PHASE_SECONDS, OUTAGE_SECONDS, SAMPLE_SECONDS = 45, (16, 24), 5
TREND_SECONDS_MIN = 480  # each quarter then covers four checkpoints and compactions
PARTITIONS = [procedures.isolate, procedures.cut_one_link, procedures.heal_over_slow_link]
FAULTS = [procedures.kill, procedures.kill_all, procedures.replace_disk, *PARTITIONS]


class Soak:
    def __init__(self, site, report, seed, rate):
        self._site, self._report, self._rate = site, report, rate
        self._rng = random.Random(seed)
        self._clients = [Clients(site, keyspaces.default(site.mode), self._rng, rate)]
        self._problems = []
        self.totals = collections.Counter()

    def run(self, seconds):
        """Faults fill the first half, and each occurs at least once. No node restarts later.

        An AP cluster has no Raft log until its first keyspace. A long run therefore has a cycle of
        faults without keyspaces.
        """
        start = time.monotonic()
        # The upgrade guide requires sliding TTLs that outlast a restart.
        self._fault(procedures.upgrade, self._site.hosts[0], LONG_TTL_MS)
        steps = [*FAULTS, procedures.restore]
        if seconds / 2 > 4 * len(steps) * PHASE_SECONDS:
            self._cycles(steps, until=0)
        self._fault(procedures.create_keyspaces, self._site.hosts[0])
        self._clients += [Clients(self._site, keyspace, self._rng, self._rate / 2)
                          for keyspace in keyspaces.others(self._site.mode)]
        self._cycles([*steps, procedures.switch_mode], until=start + seconds / 2)
        if self._site.mode == "ap":
            applications.fill_delete_history(self._site)
        self._steady(max(start + seconds - time.monotonic(), PHASE_SECONDS))

    def _cycles(self, steps, until):
        for number in itertools.count():
            cycle, position = divmod(number, len(steps))
            if cycle > 0 and time.monotonic() + PHASE_SECONDS > until:
                break
            if position == 0:
                self._rng.shuffle(steps)
            host = self._rng.choice(self._site.hosts)
            if self._site.mode == "cp" and cycle % 2 == 0:
                host = self._site.leader()
            if steps[position] is procedures.restore:
                self._back_up_and_restore(host)
            else:
                self._fault(steps[position], host)

    def _phase(self, name, seconds, during=None, before=None, ttl=SHORT_TTL_MS,
               must_serve=lambda _: True):
        """`before` runs while only the applications write.

        No request may fail in a keyspace for which `must_serve` is true.
        """
        site, problems = self._site, self._problems
        try:
            with applications.Applications(site) as loads, contextlib.ExitStack() as running:
                loads.start(self._rng, self._rate, seconds, ttl)
                if before:
                    before()
                for clients in self._clients:
                    running.enter_context(clients.running(ttl))
                time.sleep(self._rng.uniform(3, 5))
                if during:
                    during()
                site.wait_ready()
                results = loads.finish(seconds)
            for clients in self._clients:
                keyspace = clients.keyspace
                if not clients.acknowledged() or (must_serve(keyspace) and clients.errors):
                    problems.append(f"{keyspace.prefix} was not served: "
                                    f"{clients.errors.most_common(5)}")
                if keyspace.mode == "cp" and clients.outcomes[OK_LOCAL]:
                    problems.append(f"a write to {keyspace.prefix} was ok-local")
            for app, result in results.items():
                if result["wrong"] or not result["ok"] or (
                        must_serve(self._clients[0].keyspace) and result["errors"]):
                    problems.append(f"{app} on {result['key_prefix']}: {result['errors']}")
            self._audit([result["key_prefix"] for result in results.values()
                         if any(error.startswith("cleanup:") for error in result["errors"])])
        except Exception as error:
            error.add_note("\n".join([f"in the phase {name}", *self._take_problems()]))
            raise
        outcomes = sum((clients.outcomes for clients in self._clients), collections.Counter())
        counts = {outcome: outcomes[outcome] for outcome in OUTCOMES} | {
            f"bench {field}": sum(result[field] for result in results.values())
            for field in ("ok", "failed", "unknown")}
        self.totals.update(counts)
        self._conclude(name, ", ".join(f"{count} {what}" for what, count in counts.items()))
        return results

    def _create_sessions(self, ttl=SHORT_TTL_MS):
        for clients in self._clients:
            clients.create_sessions(ttl)
        self._site.wait_converged()

    def _audit(self, remaining_prefixes):
        site = self._site
        site.wait_converged()
        with ThreadPoolExecutor(len(self._clients)) as threads:
            list(threads.map(Clients.audit, self._clients))
        for clients in self._clients:
            if clients.keyspace.evicts:
                self._problems += site.above_quota(clients.keyspace.prefix, keyspaces.CACHE_QUOTA)
        self._problems += site.alarms() + site.new_log_errors()
        if keys := applications.remove_keys(site, remaining_prefixes):
            self._problems.append(f"{len(keys)} deleted keys exist, such as {keys[:3]}")

    def _take_problems(self):
        lists = [self._problems, *(clients.problems for clients in self._clients)]
        problems = list(itertools.chain(*lists))
        for each in lists:
            each.clear()
        return problems

    def _conclude(self, name, summary):
        problems = self._take_problems()
        self._report.check(name, not problems, "\n".join([summary, *problems]))

    def _fault(self, fault, host, ttl=SHORT_TTL_MS):
        def wait():
            seconds = self._rng.uniform(*OUTAGE_SECONDS)
            time.sleep(seconds / 2)
            before = [clients.acknowledged() for clients in self._clients]
            time.sleep(seconds / 2)
            for clients, count in zip(self._clients, before):
                keyspace = clients.keyspace
                # A session token can name a write that only the affected node has.
                if clients.acknowledged() == count and keyspace.level != "session":
                    self._problems.append(f"no write to {keyspace.prefix} succeeded in the second "
                                          "half of the outage")
                # With one link cut, the members still reach each other through the third.
                if (keyspace.is_always_available and fault is not procedures.cut_one_link
                        and not clients.outcomes[OK_LOCAL]):
                    self._problems.append(f"no write to {keyspace.prefix} was ok-local")

        def must_serve(keyspace):
            if fault is procedures.switch_mode:
                return keyspace != keyspaces.SWITCHED
            return keyspace.is_always_available and fault in PARTITIONS

        affects_all = fault in (procedures.upgrade, procedures.kill_all,
                                procedures.create_keyspaces)
        self._create_sessions(ttl)
        self._phase(fault.__name__ + ("" if affects_all else f"/{host}"), PHASE_SECONDS,
                    lambda: fault(self._site, host, wait), ttl=ttl, must_serve=must_serve)

    def _back_up_and_restore(self, host):
        self._create_sessions(LONG_TTL_MS)
        saved = [clients.save() for clients in self._clients]
        results = self._phase(f"back_up/{host}", PHASE_SECONDS / 3,
                              before=lambda: procedures.back_up(host))
        procedures.restore(self._site)
        for clients, state in zip(self._clients, saved):
            clients.restore(state)
        self._audit([result["key_prefix"] for result in results.values()])
        self._conclude("restore", "compared with the model at the time of the backup")

    def _steady(self, seconds):
        samples = {host: [] for host in self._site.hosts}
        end = time.monotonic() + seconds

        def sample():
            with open(self._site.network.directory / "resources.jsonl", "w") as file:
                while time.monotonic() + SAMPLE_SECONDS < end:
                    for host, series in samples.items():
                        series.append(self._site.resources(host))
                        print(json.dumps({"host": host.name} | series[-1]), file=file, flush=True)
                    time.sleep(SAMPLE_SECONDS)

        self._create_sessions()
        results = self._phase(f"steady/{seconds:.0f}s", seconds, sample)
        if seconds < TREND_SECONDS_MIN:
            self._report.skip(f"trends need {TREND_SECONDS_MIN} s without faults; raise --minutes")
            return
        for name, host in itertools.product(("memory", "descriptors", "disk"), samples):
            self._report.check(f"trend/{name}/{host}", *trend.judge(
                [x[name] for x in samples[host]], trend.LIMITS[name],
                [x["process"] for x in samples[host]]))
        for name, app in itertools.product(("p50", "p99"), results):
            # A period without a reply has no quantiles, and counts with its whole length.
            self._report.check(f"trend/{name}/{app}", *trend.judge(
                [part["latency"][f"{name}_us"] / 1000 if part["latency"]["count"]
                 else applications.REPORT_SECONDS * 1000 for part in results[app]["parts"]],
                trend.LIMITS[name]))
