"""Gitea keeps its cache, sessions, queues and global lock in the store."""

import base64
import json
import os
import pwd
import re
import shutil
import string

from programs import ROOT, downloaded, run
from applications import Application, Browser, compared_with_redis
from cluster import HOST, Skip, assert_equal, eventually_equal, free_port, main, wait_until

USER, PASSWORD = "alice", "a-password-for-tests"
REPOSITORY = f"/repos/{USER}/project"

SETTINGS = string.Template("""
WORK_PATH = $directory
[server]
HTTP_ADDR = $host
HTTP_PORT = $port
ROOT_URL = http://$host:$port/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
SQLITE_TIMEOUT = 30000
[security]
INSTALL_LOCK = true
[picture]
DISABLE_GRAVATAR = true
ENABLE_FEDERATED_AVATAR = false
[cron.update_checker]
ENABLED = false
[actions]
ENABLED = false
[oauth2]
ENABLED = false
[log]
LEVEL = Warn
[cache]
ADAPTER = redis
HOST = $store
[cache.last_commit]
COMMITS_COUNT = 1
[session]
PROVIDER = redis
PROVIDER_CONFIG = $store&prefix=session:
[queue]
TYPE = redis
CONN_STR = $store
[global_lock]
SERVICE_TYPE = redis
SERVICE_CONN_STR = $store
""")


def install(directory):
    """Returns the flags of setpriv. Gitea refuses to run as root, so root runs it as `nobody`.

    That user may be unable to read the checkout, so the program is copied.
    """
    if not (ROOT / "build/gitea").exists() and not shutil.which("micromamba"):
        raise Skip("Gitea comes from conda-forge, and micromamba is not on PATH")
    shutil.copy(downloaded("gitea") / "gitea", directory)
    (directory / "app.ini").touch()
    if os.geteuid() != 0:
        return []
    user = pwd.getpwnam("nobody")
    run(directory, "chown", "-R", f"{user.pw_uid}:{user.pw_gid}", directory)
    return [f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--clear-groups"]


class Gitea(Application):
    """Instances share one directory, so they must run one after the other."""

    def __init__(self, store, node, setpriv_flags):
        self.port, settings = free_port(), store.directory / "app.ini"
        settings.write_text(SETTINGS.substitute(
            directory=store.directory, host=HOST, port=self.port,
            store=f"redis://{HOST}:{store.ports[node]}/0?read_timeout=30s"))
        program = [store.directory / "gitea", "--config", settings]
        super().__init__(f"gitea{node}", store.directory, [*program, "web"], None, setpriv_flags)
        self._admin, self._token = ["setpriv", *setpriv_flags, *program, "admin"], None

    def wait_ready(self):
        wait_until(lambda: self.check_running() and Browser().text(self.port, "/api/healthz"),
                   self.name)

    def create_user(self):
        output = run(self.directory, *self._admin, "user", "create", "--username", USER,
                     "--password", PASSWORD, "--email", "alice@example.test", "--access-token")
        self._token = re.search(r"\b[0-9a-f]{40}\b", output)[0]

    def api(self, path, **fields):
        headers = {"Authorization": f"token {self._token}", "Content-Type": "application/json"}
        return Browser(headers).json(self.port, "/api/v1" + path,
                                     body=json.dumps(fields).encode() if fields else None)

    def submit(self, browser, page, action, **fields):
        """Posts a form with the CSRF token of `page`."""
        token = re.search(r"csrfToken: '(.*?)'", browser.text(self.port, page))[1]
        browser.text(self.port, action, {"_csrf": token, **fields})

    def user(self, browser):
        """The name of the session's user, or None."""
        match = re.search(r"Signed in as <strong>(.*?)<", browser.text(self.port, "/"))
        return match and match[1]

    def files(self, browser):
        """The files on the repository's page, each with the subject of its last commit."""
        page = browser.text(self.port, f"/{USER}/project")
        return re.findall(r'class="entry-name[^>]*title="(.*?)".*?/commit/\w+"[^>]*>(.*?)</a>',
                          page, re.DOTALL)

    def check_log(self):
        assert not re.search(r"\[[EF]\]", self.log()), "Gitea logged an error"


@compared_with_redis()
def pull_request(store):
    browser, setpriv_flags = Browser(), install(store.directory)
    with Gitea(store, 0, setpriv_flags) as gitea:
        gitea.create_user()
        gitea.submit(browser, "/user/login", "/user/login", user_name=USER, password=PASSWORD)
        assert_equal(gitea.user(browser), USER)
        gitea.api("/user/repos", name="project", auto_init=True, readme="Default", private=True)
        gitea.api(f"{REPOSITORY}/contents/a.txt", new_branch="feature", message="Add a file",
                  content=base64.b64encode(b"text\n").decode())
        gitea.api(f"{REPOSITORY}/pulls", base="main", head="feature", title="Propose a giraffe")
        # Merging takes the global lock. It is refused while a queued check is pending.
        wait_until(lambda: gitea.api(f"{REPOSITORY}/pulls/1/merge", Do="rebase") is None,
                   "the merge")
        assert gitea.api(f"{REPOSITORY}/pulls/1")["merged"]

        # Queues feed the search index, and add the pushes to the activity feed.
        eventually_equal(lambda: [x["title"] for x in gitea.api(f"{REPOSITORY}/issues?q=giraffe"
                                                                "&state=closed")],
                         ["Propose a giraffe"], "the search index")

        def pushes():
            feed = gitea.api(f"{REPOSITORY}/activities/feeds")
            return sorted({x["ref_name"] for x in feed if x["op_type"] == "commit_repo"})
        eventually_equal(pushes, ["refs/heads/feature", "refs/heads/main"], "the activity feed")
        files = [("README.md", "Initial commit"), ("a.txt", "Add a file")]
        eventually_equal(lambda: sorted(gitea.files(browser)), files, "the list of files")
        gitea.check_log()
    store.replicate()

    # The session and the cache outlast the process, and are readable on another node.
    hits = len(store.succeeded("GET", "last_commit:"))
    with Gitea(store, 1, setpriv_flags) as gitea:
        assert_equal(gitea.user(browser), USER)
        results = {"files": sorted(gitea.files(browser))}
        assert len(store.succeeded("GET", "last_commit:")) > hits, "the cache had no hit"
        old_cookies = Browser({"Cookie": "; ".join(f"{x.name}={x.value}" for x in browser.cookies)})
        assert_equal(gitea.user(old_cookies), USER)
        gitea.submit(browser, "/", "/user/logout")
        assert_equal(gitea.user(old_cookies), None)
        gitea.check_log()
    store.assert_used("GET session:", "LPOP push_update", "LPOP issue_indexer",
                      "SET globallock:pull_working nx", "EVALSHA globallock:pull_working")
    return results


main()
