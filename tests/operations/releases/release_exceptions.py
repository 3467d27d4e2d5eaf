"""The expectations of earlier releases' tests that asked for a wrong result."""

import re
from dataclasses import dataclass, field

from cluster import NEWEST_VERSION
from old_release import V0_1, V0_2, V0_3, V0_4


@dataclass(frozen=True)
class Correction:
    wrong_result: str
    # For a release and a suite, regular expressions for the assertions or cases that now fail.
    failures: dict = field(default_factory=dict)
    # For a release, replacements in its tests as (file, old, new). They keep later checks running.
    edits: dict = field(default_factory=dict)
    # The assertions race with the corrected behavior, so they can also pass.
    races: bool = False


def is_about_wording(expression, values):
    """Whether an assertion of 0.1.0 fails only on a message for people. 0.2.0 rewrote those.

    The compatibility promise covers exit codes, JSON, replies and error codes, but not prose.
    """
    if expression.startswith(("said_by(\"export port=", "says(")) and " == " in values:
        got, expected = (re.sub(r"(ERR|refused:) .*", r"\1", side).split()
                         for side in values.split(" == ", 1))
        return got == expected
    literals = re.findall(r'"((?:[^"\\]|\\.)*)"', expression.split("}).")[-1])
    searches = re.search(r"\b(contains|starts_with|says|reload)\(|\.err ==", expression)
    has_prose = any(re.search(r"[a-zA-Z][,:]? +[a-z0-9]", text) for text in literals)
    return bool(searches) and 'R"(' not in expression and (has_prose or not literals)


DOCTEST_FOLDERS = {V0_1: "node", V0_2: "app", V0_3: "app", V0_4: "app"}
CORRECTIONS = [
    Correction(
        "The tests wait for the newest cluster version by its number",
        edits={release: [("operations/cluster.py", f"NEWEST_VERSION = {release.cluster_version}",
                          f"NEWEST_VERSION = {NEWEST_VERSION}")] for release in (V0_3, V0_4)}),
    Correction(
        "0.2.0 did not write a report under its name from 0.1.0, so a run had only one JSON file",
        edits={V0_2: [
            ("operations/figures_test.py", '[path] = Path(out).glob("*.json")',
             'path = max(Path(out).glob("*.json"), key=lambda path: len(path.name))'),
            ("operations/workloads_test.py",
             "[text for name, text in self.files.items() if name.endswith(suffix)]",
             "{text for name, text in self.files.items() if name.endswith(suffix)}"),
            ("operations/workloads_test.py", "names += sorted(first.files)",
             'names += sorted(set(first.files) - {"compare-3.html", "compare-3.json"} '
             "or first.files)")]}),
    Correction(
        "compare charged CP mode with the lost updates of a client that omitted compare-and-set",
        failures={(V0_2, "workloads"): ["^read_modify_write_loses_updates_in_cp_too"]}),
    Correction(
        "compare --levels=all omitted four levels, and its chart did not show the answer",
        edits={V0_3: [("operations/scripts_test.py", old, new) for old, new in {
            'LWW = {': 'LWW = {"ap_write_quorum_lww", "ap_bounded_lww", ',
            '({"ap_quorum", ': '({"ap_quorum", "ap_write_quorum", "ap_bounded", ',
            "Latency against anomalies": "Latency and safety by level",
            "len(marked)": """text.count('<li class="unsafe">')""",
        }.items()]}),
    Correction(
        "math.randomseed gave another sequence than in Redis. Cluster version 3 keeps it",
        edits={V0_3: [("operations/lua_test.py", '"cp")\ndef every_member_and',
                       '"cp", flags=["--max-cluster-version=3"])\ndef every_member_and')]}),
    Correction(
        "The tests limited the size of the manual's reference page",
        failures={(release, "command_line"): [r"reference\.size\(\)"]
                  for release in (V0_2, V0_3)}),
    Correction(
        "Some etcd calls needed fewer permissions than in etcd",
        failures={(release, "auth_process"): ["user name is empty.* (member|alarm) list"]
                  for release in (V0_1, V0_2)},
        edits={V0_2: [
            ("operations/permissions_test.py",
             ' Authenticate AuthStatus Alarm Status MemberList"),',
             ' Authenticate"), (LOGIN, "AuthStatus Alarm Status MemberList"),'),
            ("operations/permissions_test.py", 'outcome compact Txn "', 'outcome Txn "'),
            ("operations/permissions_test.py", '"Compact LeaseGrant LeaseKeepAlive LeaseLeases"),',
             '"LeaseGrant LeaseKeepAlive LeaseLeases"), (ROOT, "compact Compact"),')]}),
    Correction(
        "The permission test requires a sample of every operation, including later ones",
        edits={V0_2: [
            ("operations/api_samples.py", "publish <channel> <value>",
             "publish <channel> <value>\npubsub NUMPAT\nrole\nsentinel SENTINELS <name>"),
            ("operations/permissions_test.py", " slowlog latency",
             " slowlog latency role sentinel"),
            ("operations/permissions_test.py", "dbsize info wait", "dbsize info wait pubsub"),
            # The current permission test has the data that scripts and streams need.
            ("operations/permissions_test.py", "for form in forms[name]:",
             "for form in [] if re.match('eval|script|x', name) else forms[name]:"),
            ("operations/permissions_test.py", " /api/v1/books ", " /api/v1/ledger /api/v1/books "),
            ("operations/api_samples.py", '("keyspace_create", ',
             '("keyspace_configure", {"prefix": "<keyspace>", "consistency": "default"}), '
             '("keyspace_create", '),
            ("operations/permissions_test.py", " keyspace_create ",
             " keyspace_create keyspace_configure ")]}),
    Correction(
        "The permission test requires entries for the operation `import` and the conflict archive",
        edits={release: [
            ("operations/api_samples.py", '("explain", ', '("import", {}), ("explain", '),
            ("operations/permissions_test.py", '"/api/v1/conflicts',
             '"/api/v1/conflicts/archive /api/v1/conflicts'),
            ("operations/permissions_test.py", '"defragment hash ', '"import defragment hash ')]
            for release in (V0_2, V0_3)}),
    Correction(
        "The permission test requires samples of sharded pub/sub, and database 1 did not exist",
        edits={release: [("operations/permissions_test.py", 'in self.node.redis("COMMAND"):',
                          'in (row for row in self.node.redis("COMMAND") if row[0] not in '
                          '("spublish", "ssubscribe", "sunsubscribe")):'), *more]
               for release, more in [(V0_2, []), (V0_3, [
                   ("operations/redis_guards_test.py", '("SELECT", 1)', '("SELECT", 16)')])]}),
    Correction(
        "The permission test requires a sample of each command, and the bitmap commands are new",
        edits={release: [("operations/permissions_test.py", "forms[name]:",
                          '(() if "bit" in name else forms[name]):')]
               for release in (V0_2, V0_3, V0_4)}),
    Correction(
        "The database test requires a sample of each command, and database 0 ended a page of its "
        "scan at the keys of the other databases",
        edits={V0_4: [("operations/redis_databases_test.py", old, new) for old, new in {
            "for form in REDIS[name]]": 'for form in (() if "bit" in name else REDIS[name])]',
            'first = node.redis("SCAN", 0)': 'first = node.redis("SCAN", 0, "COUNT", 1)',
            "scan {cursor}; keys": "scan {cursor} match z; keys"}.items()]}),
    Correction(
        "A Redis value above 1.5 MiB was refused by default, which left a stale cache entry",
        failures={(V0_4, "bulk_requests"): ["^values_and_etcd_transactions_keep_their_limit"],
                  (V0_4, "copy"): ["^dry_run_lists_what_the_copy_omits"]}),
    Correction(
        "The refusal of a condition named no setting, and the tests expected a scan's page to have "
        "exactly COUNT keys, which Redis does not promise",
        edits={release: [(f"{folder}/keyspaces_process_test.cc", 'cart/8\\nlikes/7\\n"));',
                          'cart/8\\n"));'),
                         *[("app/redis_walk.h", "condition, or use CP mode",
                            "condition, use CP mode, or let each replica decide with "
                            "--conditions=local")] * (release is not V0_1)]
               for release, folder in DOCTEST_FOLDERS.items()}),
    Correction(
        "The permission test took the name of an error in INFO errorstats for a denial",
        edits={release: [("operations/permissions_test.py", '"NOAUTH|NOPERM|',
                          '"(?<!errorstat_)(NOAUTH|NOPERM)|')] for release in (V0_2, V0_3, V0_4)}),
    Correction(
        "A full store refused an overwrite that adds nothing",
        edits={release: [("operations/etcd_operator_test.py", '"SET", "more", "x" * 100_000',
                          '"APPEND", "more", "x" * 100_000')] for release in (V0_3, V0_4)}),
    Correction(
        "Another node, or the same one after a restart, refused a valid scan cursor",
        edits={release: [("operations/redis_server_test.py",
                          f'"invalid cursor" in refusal({node}, "SCAN", cursor)',
                          f'{node}.redis("SCAN", cursor)[1][0] == "k10"') for node in ("n1", "n2")]
               for release in (V0_2, V0_3, V0_4)}),
    Correction(
        "A client without a login could open a transaction, which Redis refuses",
        edits={release: [("operations/permissions_test.py", '"dbsize info wait',
                          '"multi exec discard dbsize info wait')]
               for release in (V0_2, V0_3, V0_4)}),
    Correction(
        "The test expected the later of two concurrent writes to win within one millisecond",
        edits={V0_4: [("operations/conflict_log_test.py", "import json\n", "import json, time\n"),
                      ("operations/conflict_log_test.py", '(first, "won"):\n',
                       '(first, "won"):\n        time.sleep(0.002)\n')]}),
    Correction(
        "compare advised a weak level for a program that had no race, or that was no faster there "
        "than at CP. Only the cases outside the sample expect that",
        edits={V0_4: [("operations/programs_test.py", old, new) for old, new in {
            '["likes", "user_name", "password"]': '["likes"]',
            "@case(SCRIPTS, ": '@case(["eventual_set"], ',
            '"--rtt=20ms")\n    assert_answer(run, "ap")\n    assert "No key was written at one '
            'node and used at another" in run.text':
                '"--rtt=20ms", code=5)\n    assert_answer(run, "cp", ap="no_evidence")',
        }.items()]}),
    Correction(
        "The test counted the levels on the HTML page, which now also has AP with local conditions",
        edits={V0_4: [("operations/programs_test.py", """"unsafe">') == 3""",
                       """"unsafe">') == 4""")]}),
    Correction(
        "JSON.GET ignored its formatting options",
        failures={(release, "redis_documents"): ["json.get d indent"]
                  for release in (V0_1, V0_2, V0_3)}),
    Correction(
        "A restarted node was ready before it had checked that it holds all its data",
        edits={V0_2: [("operations/members_test.py", 'n1.ready()), ("OK", True))',
                       'wait_until(n1.ready)), ("OK", True))')]}),
    Correction(
        "A removed member kept running",
        races=True,
        failures={(V0_1, "members_process"): [r"cc:205: says_so", r"cc:323: said.exit == 4"],
                  (V0_2, "members_process"): [r"cc:158: says_so", r"cc:258: .*cannot connect"]},
        edits={V0_2: [("operations/members_test.py", "            task.result()",
                       "            task.exception() and 'onnect' in repr(task.exception()) "
                       "or task.result()")]}),
    Correction(
        "A backup omitted the AP keys",
        failures={(V0_1, "restore_process"): [r"cc:(129|130|142|150):"]}),
    Correction(
        "The etcd API reported version 3.4.23, and lacked fields of later versions",
        failures={(V0_1, "members_process"): ["3.6.14.*3.4.23.*endpoint status"],
                  (V0_1, "as_etcd"): ['"header".*/v3/maintenance/alarm', "3.4.23.*/version",
                                      '"reason".*/health']}),
    Correction(
        "GET returned nil for a key of another type",
        failures={(V0_1, "redis_documents"): [r"WRONGTYPE .* == \(nil\).* get d"]}),
    Correction(
        "Valid arguments were refused: `lab loss` with one node, the type `list`, a quota in AP "
        "mode, and etcd's negative quota",
        failures={(V0_1, "lab_process"): ["cc:69: .*20% frame loss"],
                  (V0_1, "keyspaces_process"): ["cc:204: "]},
        edits={V0_1: [
            ("node/process_test.cc", '"--quota-backend-bytes=1"', '"--quota-backend-bytes=x"'),
            ("node/reload_process_test.cc", "quota-backend-bytes = -1", "quota-ap-bytes = -1"),
            ("node/reload_process_test.cc", "quota-backend-bytes=-1", "quota-ap-bytes=-1")]}),
    Correction(
        "A node with data refused to start with another cluster token, which etcd ignores",
        edits={V0_1: [("node/process_test.cc", 'again(6, "--initial-cluster-token=other")',
                       'again(1, "--name=other")')]}),
    Correction(
        "The test harness restarted a node while its earlier process still held the directory",
        edits={V0_1: [("node/processes.cc", "void TestCluster::start(std::size_t i) {",
                       "void TestCluster::start(std::size_t i) { nodes_[i].reset();")]}),
    Correction(
        "The write ledger counted a SET with a TTL as two writes",
        edits={release: [(f"{folder}/conflicts_process_test.cc", '"set passing-by v px 100");',
                          f'"set passing-by v px 3000"); {call}(2, "set leaving v px 3000");')]
               for release, folder in DOCTEST_FOLDERS.items()
               for call in ["redis" if release is V0_1 else "cluster.redis_cli"]}),
    Correction(
        "The tests expected one order for the events of a heal, which the manual leaves open",
        edits={release: [(f"{folder}/redis_events_test.cc",
                          'told("s", "sadd") + told("n", "incrby")',
                          'told("n", "incrby") + told("s", "sadd")')]
               for release, folder in DOCTEST_FOLDERS.items()}),
    Correction(
        "The reference described an earlier release, and messages used private terms",
        failures={(V0_1, "command_line"): ["cc:59: "], (V0_2, "command_line"): ['"reference"'],
                  (V0_3, "command_line"): ['"reference"'], (V0_4, "command_line"): ['"reference"'],
                  (V0_1, "keyspaces_process"): ["cc:158: "],
                  (V0_1, "keyspace_clients_process"): ['"needs CP mode" in str'],
                  (V0_1, "tls_process"): ["cc:(171|284): "]},
        # Tests wait for these messages.
        edits={V0_1: [
            ("node/process_test.cc", '"all equal"', '"converged"'),
            ("node/process_test.cc", "contains(status.out, sentence)",
             'contains(status.out, "--join or --initial-cluster")'),
            *(("node/reload_process_test.cc", old, new) for old, new in {
                "new: ": "applied: ",
                " Nothing has changed.\\n": "",
                "=-1 is not": "=-1 is out of range",
                "lab is not as this node was started: that takes a restart":
                    "restart the node to apply lab",
                "nothing that can change in a running node has": "no reloadable setting changed",
                "no setting \\": "unknown setting \\",
                "cert-file and key-file are not as": "restart the node to apply cert-file",
            }.items()),
            ("node/conflicts_process_test.cc", '"n1 lacks 2 writes"', '"n1 is missing 2 writes"'),
            ("node/conflicts_process_test.cc", '{"n1 without n2 n3", "accepted meanwhile"}',
             '{"n1 could not reach n2 n3", "accepted during"}'),
            ("node/keyspaces_process_test.cc", "n1 without n2 n3", "n1 could not reach n2 n3")]}),
]
