"""Three features of a shop that need different consistency levels. Requires pytest and redis-py.

    capstan compare -- pytest -q test_shop.py -k likes       AP local
    capstan compare -- pytest -q test_shop.py -k user_name   CP local
    capstan compare -- pytest -q test_shop.py -k password    no advice, because it has no race
    capstan compare -- pytest -q test_shop.py                CP, and a level for each test
"""

from __future__ import annotations

import os
import time
from concurrent.futures import ThreadPoolExecutor

import redis


def web_servers() -> list[redis.Redis[str]]:
    """Each web server has its own connection, and can therefore reach another node."""
    return [redis.Redis.from_url(os.environ["REDIS_URL"], decode_responses=True) for _ in range(3)]


def test_all_likes_are_counted_eventually() -> None:
    servers = web_servers()
    for server in servers:
        server.incr("likes/teapot")
    deadline = time.monotonic() + 30
    while any(server.get("likes/teapot") != "3" for server in servers):
        assert time.monotonic() < deadline, "a like is missing"
        time.sleep(0.1)


def test_a_user_name_has_one_owner() -> None:
    def register(server: redis.Redis[str], user: int) -> bool:
        if server.sismember("banned", "admin") or server.exists("name/admin"):
            return False
        return bool(server.set("name/admin", user, nx=True))

    with ThreadPoolExecutor() as pool:
        claims = [pool.submit(register, server, user) for user, server in enumerate(web_servers())]
    assert [claim.result() for claim in claims].count(True) == 1


def test_a_new_password_applies_at_once() -> None:
    settings, *logins = web_servers()
    for digest in ("old", "new"):
        settings.set("password/1", digest)
        for login in logins:
            assert login.get("password/1") == digest
