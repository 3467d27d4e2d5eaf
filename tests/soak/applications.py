"""Runs the application loads of `capstan bench`, which check their own replies."""

import contextlib
import json
import subprocess

from cluster import DEADLINE, options, wait_until
from connections import LOGIN, Redis

PREFIX, KEYS, REPORT_SECONDS = "soak/bench/", 300, 5
REMEMBERED_DELETES = 65_536  # by an AP replica; see docs/backup.md
APPS = {"ap": ["sessions", "queue", "leaderboard"],
        "cp": ["sessions", "queue", "leaderboard", "kubernetes"]}


class Applications(contextlib.ExitStack):
    """One run of each load. Every node gets at least one of them."""

    def __init__(self, site):
        super().__init__()
        self._site, self._processes = site, {}

    def start(self, rng, rate, seconds, ttl):
        """Returns when the loads have written their keys and reported once."""
        hosts = rng.sample(self._site.hosts, len(self._site.hosts))
        for app, host in zip(APPS[self._site.mode], hosts * 2):
            command = [options.program, "bench", f"--app={app}", f"--endpoints={host.url()}",
                       f"--key-prefix={PREFIX}{host}/", f"--keys={KEYS}", f"--rate={rate}",
                       "--clients=2", "--inflight=8", f"--duration={seconds:.0f}s", "--warmup=0s",
                       f"--every={REPORT_SECONDS}s", f"--seed={rng.randrange(1 << 30)}", "--json",
                       *([f"--session-ttl={ttl}ms"] if app == "sessions" else [])]
            with open(self._output(app), "w") as output:
                self._processes[app] = self.enter_context(
                    self._site.spawn(command, LOGIN, stdout=output, stderr=subprocess.STDOUT))
        wait_until(lambda: all(self._output(app).stat().st_size for app in self._processes),
                   "the first reports of the loads")
        for app in self._processes:
            assert (text := self._output(app).read_text()).startswith("{"), f"{app}: {text}"

    def finish(self, seconds):
        """Returns the result of each load, with its periodic reports as `parts`."""
        results = {}
        for app, process in self._processes.items():
            code, text = process.wait(seconds + DEADLINE), self._output(app).read_text()
            assert code in (0, 1) and '"kind":"bench"' in text, f"{app}: {code}: {text[-1000:]}"
            *parts, result = (json.loads(x) for x in text.splitlines() if x.startswith("{"))
            results[app] = result | {"parts": parts}
        return results

    def _output(self, app):
        return self._site.network.directory / f"{app}.jsonl"


def fill_delete_history(site):
    """Brings an AP replica's record of deleted keys to its final size.

    The loads alone need hours for that, and the growth looks like a leak. The disk use levels off
    after three times the remembered number. The key is as long as those of the queue load.
    """
    key, batch = f"{PREFIX}history".ljust(36, "-"), 256
    with contextlib.closing(Redis(site.hosts[0], site.tls)) as connection:
        for _ in range(3 * REMEMBERED_DELETES // batch):
            connection.call(("RPUSH", key, *"x" * batch), ("LPOP", key, batch))
    site.wait_converged()


def remove_keys(site, expected):
    """Deletes the keys that the loads have left. Returns those without an expected prefix."""
    keys = {key for host in site.hosts for key in site.redis(host, "KEYS", PREFIX + "*")}
    if keys:
        site.redis(site.hosts[0], "DEL", *keys)
    return sorted(key for key in keys if not key.startswith(tuple(expected)))
