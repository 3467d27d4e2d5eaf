"""The model and the trend check of the production soak test reject faulty histories."""

import importlib
import math
import sys
import unittest
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]
sys.path[:0] = [str(TESTS / "soak"), str(TESTS / "operations/support")]
trend = importlib.import_module("trend")
model = importlib.import_module("write_model")

# Each kind has two writes, with the reply of Redis and the resulting value.
HISTORIES = {
    "string": [(("SET", "a"), "OK", "a"), (("APPEND", "b"), 2, "ab")],
    "delete": [(("SET", "a"), "OK", "a"), (("DEL",), 1, None)],
    "counter": [(("INCRBY", 5), 5, "5"), (("INCRBY", -7), -2, "-2")],
    "push": [(("RPUSH", "a"), 1, ("a",)), (("RPUSH", "b"), 2, ("a", "b"))],
    "pop": [(("RPUSH", "a"), 1, ("a",)), (("LPOP",), "a", None)],
    "hash": [(("HSET", "f", "a"), 1, (("f", "a"),)), (("HDEL", "f"), 1, None)],
    "board": [(("ZADD", 1, "m"), 1, (("m", "1"),)), (("ZINCRBY", 2, "m"), "3", (("m", "3"),))],
    "condition": [(("SETNX", "a"), 1, "a"), (("SET", "b"), "OK", "b")],
    "stream": [(("XADD", "MAXLEN", 1, "1-0", "f", "a"), "1-0", (("1-0", "a"),)),
               (("XADD", "MAXLEN", 1, "2-0", "f", "b"), "2-0", (("2-0", "b"),))],
    "object": [(("CAS", None, "a"), True, "a"), (("CAS", "a", "b"), True, "b")],
}


def accepts(check, *arguments):
    try:
        check(*arguments)
    except model.Violation:
        return False
    return True


def written(kind, outcome):
    key = model.Key("k", kind)
    for (command, reply, _), result in zip(HISTORIES[kind], ("ok", outcome)):
        key.wrote("n1", [command], result, [reply], 0, 0)
    key.settle(0)
    return key


def may_hold(key, value, deadline=math.inf, at=0):
    return accepts(key.read, "n2", value, deadline, at, at)


class Keys(unittest.TestCase):
    def test_each_outcome_allows_only_its_states(self):
        allowed = {"ok": [False, True], "ok-local": [False, True], "failed": [True, False],
                   "unknown": [True, True]}
        for kind, history in HISTORIES.items():
            for outcome, expected in allowed.items():
                with self.subTest(kind=kind, outcome=outcome):
                    self.assertEqual([may_hold(written(kind, outcome), value)
                                      for _, _, value in history], expected)

    def test_an_unknown_write_applies_at_most_once(self):
        self.assertFalse(may_hold(written("counter", "unknown"), "-9"))
        self.assertFalse(may_hold(written("push", "unknown"), ("a", "b", "b")))

    def test_the_nodes_must_agree_on_an_unknown_write(self):
        for first, second in ("a", "ab"), ("ab", "a"):
            key = written("string", "unknown")
            self.assertEqual([may_hold(key, first), may_hold(key, second)], [True, False])

    def test_a_wrong_reply_is_rejected(self):
        for kind, command, right, wrong in [("push", ("LPOP",), "a", "b"),
                                            ("object", ("CAS", "a", "c"), False, True)]:
            self.assertEqual([accepts(written(kind, "ok").wrote, "n1", [command], "ok", [x], 0, 0)
                              for x in (right, wrong)], [True, False])

    def test_a_session_lasts_until_its_renewed_deadline(self):
        fields = (("f", "a"),)
        for value, deadline, at, expected in [
                (fields, 50_000, 40_000, True), (None, math.inf, 60_000, True),
                (None, math.inf, 40_000, False), (fields, 50_000, 60_000, False),
                (fields, 30_000, 25_000, False), (fields, math.inf, 25_000, False)]:
            key = model.Key("k", "session")
            key.wrote("n1", [("HSET", "f", "a"), ("PEXPIRE", 30_000)], "ok", [1, 1], 0, 0)
            key.wrote("n1", [("PEXPIRE", 30_000)], "ok-local", [1], 20_000, 20_000)
            self.assertEqual(may_hold(key, value, deadline, at), expected, (value, deadline, at))

    def test_an_evicted_value_does_not_return(self):
        key = model.Key("k", "cached")
        for text in "ab":
            key.wrote("n1", [("SET", text)], "ok", ["OK"], 0, 0)
        self.assertEqual([may_hold(key, value) for value in ("a", "b", None, "b")],
                         [False, True, True, False])


class SharedSessions(unittest.TestCase):
    WHOLE, PART = model.SharedSession.FIELDS, (model.SharedSession.KEPT,)

    def allowed(self, *writes, at=40_000):
        session = model.SharedSession("k", 30_000, 0, 0)
        for command, outcome, reply in writes:
            session.wrote(command, outcome, reply, 20_000, 20_000)
        return [value for value in (None, self.PART, self.WHOLE)
                if accepts(session.audit, "n1", value, at, at)]

    def test_only_a_renewal_that_found_the_key_extends_it(self):
        self.assertEqual(self.allowed(("PEXPIRE", "ok-local", 1)), [self.WHOLE])
        self.assertEqual(self.allowed(("PEXPIRE", "ok-local", 1), at=60_000), [None])
        self.assertEqual(self.allowed(("PEXPIRE", "ok", 0)), [None])
        self.assertEqual(self.allowed(("PEXPIRE", "failed", None)), [None])
        self.assertEqual(self.allowed(("PEXPIRE", "unknown", None)), [None, self.WHOLE])

    def test_a_removal_wins_over_a_renewal(self):
        for removal, expected in [(("DEL", "ok-local", 1), [None]), (("DEL", "ok", 0), [None]),
                                  (("DEL", "unknown", None), [None, self.WHOLE]),
                                  (("HDEL", "ok", 1), [self.PART]),
                                  (("HDEL", "ok", 0), [self.WHOLE]),
                                  (("HDEL", "unknown", None), [self.PART, self.WHOLE])]:
            self.assertEqual(self.allowed(removal, ("PEXPIRE", "ok", 1)), expected, removal)


class SharedCounters(unittest.TestCase):
    @staticmethod
    def passes(totals, results=(1, 2), linearizable=False):
        counter = model.SharedCounter("k", "counter", linearizable)
        for outcome, result in zip(model.OUTCOMES, (*results, None, None)):
            counter.incremented(outcome, result)
        return accepts(counter.audit, totals)

    def test_only_an_unknown_increment_is_optional(self):
        self.assertEqual([total for total in range(6) if self.passes([total] * 3)], [2, 3])

    def test_the_nodes_must_agree(self):
        self.assertFalse(self.passes([2, 2, 3]))

    def test_only_ap_mode_may_repeat_a_result(self):
        self.assertTrue(self.passes([2] * 3, (1, 1)))
        self.assertFalse(self.passes([2] * 3, (1, 1), linearizable=True))


class Trends(unittest.TestCase):
    @staticmethod
    def steady(function, name="memory", count=120, processes=()):
        return trend.judge([function(x) for x in range(count)], trend.LIMITS[name], processes)[0]

    def test_a_warm_up_a_sawtooth_and_a_spike_are_steady(self):
        self.assertTrue(self.steady(lambda x: min(x, 30)))
        self.assertTrue(self.steady(lambda x: 30 + x % 6 * 5))
        self.assertTrue(self.steady(lambda x: 500 if x > 115 else 30))

    def test_a_leak_under_a_sawtooth_is_found(self):
        for name in ("memory", "descriptors", "disk"):
            self.assertFalse(self.steady(lambda x: 30 + x % 6 * 5 + x / 20, name), name)

    def test_a_late_slowdown_is_found(self):
        for name in ("p50", "p99"):
            self.assertFalse(self.steady(lambda x: 20 if x < 100 else 45, name), name)

    def test_restarts_do_not_hide_a_leak(self):
        self.assertFalse(self.steady(lambda x: x % 30, processes=[x // 30 for x in range(120)]))

    def test_too_few_samples_do_not_pass(self):
        self.assertFalse(self.steady(lambda _: 1, count=5))


if __name__ == "__main__":
    unittest.main()
