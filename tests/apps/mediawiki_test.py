"""MediaWiki keeps its caches, sessions and job queue in the store.

Each web server uses another node. All of them share one SQLite database.
"""

import json
import re
import shutil
import string
import time

from programs import downloaded, run
from applications import Application, Browser, compared_with_redis
from cluster import HOST, Skip, assert_equal, free_port, main, wait_until

USER, PASSWORD = "Admin", "a-password-for-tests"
LARGE_BYTES = 2_500_000

# The installer leaves the pingback and Wikimedia Commons off, and loads no extension.
SETTINGS = string.Template("""
$$wgServer = 'http://$host:' . getenv('WIKI_PORT');
$$wgCacheDirectory = '$directory/cache';
$$wgPingback = $$wgUseInstantCommons = $$wgEnableEmail = false;
$$wgShowExceptionDetails = true;
$$wgMaxArticleSize = 4096;

$$store = '$host:' . getenv('STORE_PORT');
$$timeouts = ['connectTimeout' => 30, 'readTimeout' => 30];
$$wgObjectCaches['redis'] = ['class' => 'RedisBagOStuff', 'servers' => [$$store]] + $$timeouts;
$$wgMainCacheType = $$wgSessionCacheType = $$wgParserCacheType = $$wgMessageCacheType = 'redis';
$$wgMainStash = 'redis';
$$wgJobTypeConf['default'] = ['class' => 'JobQueueRedis', 'redisServer' => $$store,
    'redisConfig' => $$timeouts, 'daemonized' => true, 'claimTTL' => 3600];
$$wgJobRunRate = 0;
""")


def source():
    if not shutil.which("php"):
        raise Skip("PHP is not installed")
    return downloaded("mediawiki") / "usr/share/mediawiki"


def install(directory):
    settings = directory / "LocalSettings.php"
    run(directory, "php", source() / "maintenance/install.php", "--dbtype=sqlite",
        f"--dbpath={directory}", f"--confpath={directory}", "--scriptpath=", "--skins=MonoBook",
        f"--server=http://{HOST}", f"--pass={PASSWORD}", "Wiki", USER,
        env={"MW_CONFIG_FILE": str(settings)})
    with settings.open("a") as file:
        file.write(SETTINGS.substitute(host=HOST, directory=directory))


class Wiki(Application):
    def __init__(self, store, node):
        self.port = free_port()
        self.env = {"MW_CONFIG_FILE": str(store.directory / "LocalSettings.php"),
                    "WIKI_PORT": str(self.port), "STORE_PORT": str(store.ports[node])}
        super().__init__(f"wiki{node}", store.directory,
                         ["php", "-S", f"{HOST}:{self.port}", "-t", source()], self.env)

    def wait_ready(self):
        wait_until(lambda: self.check_running() and "started" in self.log(), self.name)

    def request(self, browser, path, form=None):
        """Also waits for the updates that MediaWiki defers until after its response."""
        text = browser.text(self.port, path, form)
        Browser().text(self.port, "/composer.json")  # the server handles one request at a time
        return text

    def api(self, browser, action, **fields):
        form = {"action": action, "format": "json", "formatversion": 2, **fields}
        reply = json.loads(self.request(browser, "/api.php", form))
        assert "error" not in reply, reply
        return reply.get(action)

    def token(self, browser, kind="csrf"):
        return self.api(browser, "query", meta="tokens", type=kind)["tokens"][f"{kind}token"]

    def log_in(self):
        browser = Browser()
        reply = self.api(browser, "clientlogin", username=USER, password=PASSWORD,
                         logintoken=self.token(browser, "login"), loginreturnurl=f"http://{HOST}/")
        assert_equal(reply["status"], "PASS")
        return browser

    def user(self, browser):
        """The name of the session's user, or None."""
        user = self.api(browser, "query", meta="userinfo")["userinfo"]
        return None if user.get("anon") else user["name"]

    def edit(self, browser, title, text):
        reply = self.api(browser, "edit", title=title, text=text, token=self.token(browser),
                         **{"assert": "user"})
        assert_equal(reply["result"], "Success")

    def view(self, title):
        """The text of the page's first paragraph, as an anonymous reader sees it."""
        page = self.request(Browser(), f"/index.php?title={title}")
        return re.search(r'class="mw-parser-output"><p>(.*?)\s*</p>', page, re.DOTALL)[1]

    def category(self, name):
        reply = self.api(Browser(), "query", list="categorymembers", cmtitle=f"Category:{name}")
        return sorted(page["title"] for page in reply["categorymembers"])

    def maintenance(self, script, *arguments):
        return run(self.directory, "php", source() / f"maintenance/{script}.php", *arguments,
                   env=self.env)

    def run_jobs(self):
        """Empties the queue, and returns the types of the jobs."""
        log = self.maintenance("runJobs")
        outcomes = re.findall(r"(?m)^\S+ \S+ (\w+) .* t=\d+ (.*)$", log)
        assert_equal({outcome for _, outcome in outcomes}, {"good"})
        assert_equal(self.maintenance("showJobs").strip(), "0")
        return {job for job, _ in outcomes}


@compared_with_redis()
def pages_sessions_and_jobs(store):
    install(store.directory)
    with Wiki(store, 0) as first, Wiki(store, 1) as second:
        results = {"main page": first.view("Main_Page")}
        browser = first.log_in()
        first.edit(browser, "Template:Greeting", "Hello")
        first.edit(browser, "Article", "{{Greeting}}, reader")
        assert_equal(first.view("Article"), "Hello, reader")
        store.replicate()
        assert_equal(second.user(browser), USER)
        assert_equal(second.view("Article"), "Hello, reader")

        # A cached page is outdated only by a change in a later second.
        cached = int(time.time())
        wait_until(lambda: int(time.time()) > cached, "the next second")
        # Only jobs carry a template's change to the pages that use it.
        second.edit(browser, "Template:Greeting",
                    "Welcome<includeonly>[[Category:Greeted]]</includeonly>")
        assert_equal(second.category("Greeted"), [])
        store.replicate()
        assert Wiki(store, 2).run_jobs() >= {"htmlCacheUpdate", "refreshLinks"}
        store.replicate()
        results["after the jobs"] = first.category("Greeted"), first.view("Article")
        assert_equal(results["after the jobs"], (["Article"], "Welcome, reader"))

        # The parser cache holds the page in one value, which replaces a small one.
        for text in "small", "x" * LARGE_BYTES:
            first.edit(browser, "Large", f"<nowiki>{text}</nowiki>")
            store.replicate()
            assert_equal(second.view("Large"), text)

        second.api(browser, "logout", token=second.token(browser))
        store.replicate()
        assert_equal(first.user(browser), None)
    largest = max(len(call.value) for call in store.succeeded("GET", ":pcache:idhash:"))
    assert largest > LARGE_BYTES, f"the largest cached page has only {largest} bytes"
    store.assert_used("GET :MWSession:", "SET WANCache: nx", "EVALSHA :jobqueue:")
    return results


@compared_with_redis(["ap"])
def partition(store):
    """The partition divides the store. Both web servers still reach the database."""
    install(store.directory)
    with Wiki(store, 0) as left, Wiki(store, 1) as right:
        old_session, sessions = left.log_in(), {}
        left.edit(old_session, "Template:Greeting", "Hello")
        with store.partition():
            for wiki, title in (left, "Left"), (right, "Right"):
                assert_equal(wiki.user(old_session), USER)
                wiki.view("Main_Page")  # both sides fill the same cache keys
                sessions[title] = wiki.log_in()
                wiki.edit(sessions[title], title, "{{Greeting}} from " + title)
                assert_equal(wiki.view(title), f"Hello from {title}")
        left.run_jobs()
        store.replicate()
        results = [{title: (wiki.user(session), wiki.view(title))
                    for title, session in sessions.items()} | {"main page": wiki.view("Main_Page")}
                   for wiki in (left, right)]
    assert_equal(results[0], results[1])
    for title in sessions:
        assert_equal(results[0][title], (USER, f"Hello from {title}"))
    store.assert_used("GET :MWSession:", "GET :pcache:", "SET WANCache: nx", "EVALSHA :jobqueue:")
    return results[0]


main()
