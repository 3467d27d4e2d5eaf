"""Rspamd learns and classifies mail, and its script expires the tokens over several scan pages."""

import os
import random
import re
import socket
import string

from programs import downloaded
from applications import Application, Browser, compared_with_redis
from cluster import HOST, assert_equal, free_port, main, wait_until

DAY = 86_400
TOKEN_TTL, COMMON_TOKEN_TTL = 100 * DAY, 10 * DAY

# Only the classifier and its expiry are loaded. Neither uses DNS or downloads a map.
SETTINGS = """
options {
  pidfile = "$directory/rspamd.pid"; tempdir = "$directory"; hs_cache_dir = "$directory";
  url_tld = "$directory/tld.dat"; filters = "";
  disable_hyperscan = true; disable_monitoring = true; task_timeout = 60s;
  dns { nameserver = ["$host:$dns_port"]; }
}
lang_detection { languages = "$share/languages"; }
logging { type = "console"; level = "info"; }
actions { reject = 15; add_header = 4; }
group "statistics" {
  symbols { BAYES_SPAM { weight = 5.1; } BAYES_HAM { weight = -3.0; } }
}
worker "controller" { bind_socket = "$host:$port"; secure_ip = "$host"; count = 1; }
classifier "bayes" {
  tokenizer { name = "osb"; }
  backend = "redis"; servers = "$host:$store_port"; timeout = 30s;
  new_schema = true; cache { type = "redis"; }
  min_tokens = 11; min_learns = 2; expire = $ttl;
  statfile { symbol = "BAYES_HAM"; spam = false; }
  statfile { symbol = "BAYES_SPAM"; spam = true; }
}
"""
EXPIRY_SETTINGS = """
modules { path = "$share/plugins/bayes_expiry.lua"; }
bayes_expiry { interval = 1; count = 80; common_ttl = $common_ttl; }
"""


def words(seed, count):
    generator = random.Random(seed)
    return " ".join("".join(generator.choices(string.ascii_lowercase, k=7)) for _ in range(count))


def message(kind, number):
    """Each message has words of its kind, words of its own and words of all messages."""
    text = "\r\n".join([words(kind, 20), words(f"{kind}{number}", 8), words("all", 20)])
    return (f"From: sender@example.test\r\nTo: reader@example.test\r\nSubject: {kind}\r\n"
            f"Message-ID: <{kind}{number}@example.test>\r\nContent-Type: text/plain\r\n\r\n"
            f"{text}\r\n").encode()


class Rspamd(Application):
    def __init__(self, store, node, expiry=False):
        usr, directory = downloaded("rspamd") / "usr", store.directory / f"rspamd{node}"
        share, self.port = usr / "share/rspamd", free_port()
        # Rspamd needs the address of a name server. This socket never answers.
        dns = store.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        dns.bind((HOST, 0))
        directory.mkdir()
        (directory / "tld.dat").write_text("test\n")
        settings = string.Template(SETTINGS + (EXPIRY_SETTINGS if expiry else ""))
        (directory / "rspamd.conf").write_text(settings.substitute(
            directory=directory, share=share, host=HOST, port=self.port,
            dns_port=dns.getsockname()[1], store_port=store.ports[node], ttl=TOKEN_TTL,
            common_ttl=COMMON_TOKEN_TTL))
        paths = {"SHAREDIR": share, "LUALIBDIR": share / "lualib", "RULESDIR": share / "rules",
                 "PLUGINSDIR": share / "plugins", "WWWDIR": share / "www",
                 **dict.fromkeys(["CONFDIR", "LOCAL_CONFDIR", "DBDIR", "RUNDIR", "LOGDIR"],
                                 directory)}
        libraries = [usr / "lib/rspamd", *usr.glob("lib/*-linux-*")]
        super().__init__(f"rspamd{node}", directory, [
            usr / "bin/rspamd", "--no-fork", "--config", directory / "rspamd.conf",
            *(f"--var={name}={path}" for name, path in paths.items()),
            *(["--insecure"] if os.geteuid() == 0 else [])],
            {"LD_LIBRARY_PATH": os.pathsep.join(map(str, libraries))})

    def wait_ready(self):
        wait_until(lambda: self.check_running() and Browser().text(self.port, "/ping"), self.name)

    def learn(self, kind, *numbers):
        for number in numbers:
            reply = Browser().json(self.port, f"/learn{kind}", body=message(kind, number))
            assert_equal(reply, {"success": True})

    def refuses_to_learn_again(self, kind, number):
        reply = Browser().json(self.port, f"/learn{kind}", body=message(kind, number))
        return "already learned" in reply.get("error", "")

    def classify(self):
        """Checks a new message of each kind, and returns the probabilities."""
        verdicts = {}
        for kind in "spam", "ham":
            symbols = Browser().json(self.port, "/checkv2", body=message(kind, 99))["symbols"]
            assert_equal(list(symbols), [f"BAYES_{kind.upper()}"])
            verdicts[kind] = symbols[f"BAYES_{kind.upper()}"]["options"]
        return verdicts

    def wait_for_log(self, pattern):
        def find():
            self.check_running()
            return re.search(f"{pattern}|cannot perform expiry step.*", self.log(), re.DOTALL)
        match = wait_until(find, f"the log of {self.name} to match {pattern!r}")
        assert "cannot perform expiry step" not in self.log(), "the expiry script failed"
        return match


def read_tokens(client, read):
    keys = sorted(client.keys("RS_[0-9]*"))
    pipeline = client.pipeline(transaction=False)
    for key in keys:
        read(pipeline, key)
    return dict(zip(keys, pipeline.execute()))


def token_counts(client):
    """Maps each token to the numbers of its ham and spam messages."""
    return read_tokens(client, lambda pipeline, key: pipeline.hmget(key, "H", "S"))


@compared_with_redis()
def learning_and_expiry(store):
    client = store.client(2)
    with Rspamd(store, 0) as rspamd:
        rspamd.learn("spam", 1, 2)
        rspamd.learn("ham", 1, 2)
        assert rspamd.refuses_to_learn_again("spam", 1)
        verdicts = rspamd.classify()
    store.replicate()
    counts = token_counts(client)
    common = {token for token, (ham, spam) in counts.items() if ham == spam}
    assert len(counts) > 300 and len(common) > 50, (len(counts), len(common))

    # The script stores its cursor in a key, and a process on another node continues the scan.
    with Rspamd(store, 1, expiry=True) as rspamd:
        rspamd.wait_for_log("finished expiry step 1:")
    store.replicate()
    with Rspamd(store, 2, expiry=True) as rspamd:
        assert_equal(rspamd.classify(), verdicts)
        cycle = rspamd.wait_for_log(r"cycle in (\d+) steps: (\d+) items checked.*? (\d+) common"
                                    r".*?occurrences, total: (\{.*?\})")
    assert int(cycle[1]) >= 3, f"the scan had only {cycle[1]} pages"
    assert_equal((int(cycle[2]), int(cycle[3])), (len(counts), len(common)))
    # The script treats the other tokens by the mean of their page, so their TTLs can differ.
    ttls = read_tokens(client, lambda pipeline, key: pipeline.ttl(key))
    assert_equal({token for token, ttl in ttls.items() if 0 < ttl <= COMMON_TOKEN_TTL}, common)
    assert_equal(token_counts(client), counts)
    store.assert_used("HINCRBY RS_", "EVALSHA RS*_*")
    return {"verdicts": verdicts, "occurrences": cycle[4], "totals": client.hgetall("RS"),
            "tokens": counts}


@compared_with_redis(["ap"])
def partition(store):
    """Both sides increment the same tokens. After the heal, the sums equal those on Redis."""
    with Rspamd(store, 0) as left, Rspamd(store, 1) as right:
        left.learn("spam", 1, 2)
        left.learn("ham", 1, 2)
        with store.partition():
            for rspamd, number in (left, 3), (right, 4):
                rspamd.learn("spam", number)
                rspamd.learn("ham", number)
                rspamd.classify()
        assert left.refuses_to_learn_again("spam", 4) and right.refuses_to_learn_again("ham", 3)
        verdicts = left.classify()
        assert_equal(right.classify(), verdicts)
    counts, totals = token_counts(store.client(0)), store.client(0).hgetall("RS")
    assert_equal(token_counts(store.client(1)), counts)
    assert_equal((totals[b"learns_spam"], totals[b"learns_ham"]), (b"4", b"4"))
    return {"verdicts": verdicts, "totals": totals, "tokens": counts}


main()
