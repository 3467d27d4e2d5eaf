"""Runs the command-line and client tests of each earlier release against today's executable."""

import functools
import os
import re
import subprocess
import sys
import tempfile
import threading
from pathlib import Path
from xml.etree import ElementTree

import old_release
from cases import case, main, options
from old_release import ROOT, V0_1, V0_2, V0_3, V0_4
from release_exceptions import CORRECTIONS, is_about_wording

COMMON = """ap_users_process ap_watch_process as_etcd auth_process command_line conflicts_process
    keyspace_clients_process keyspaces_process lab_process long_range_process members_process npm
    outcome_process process python redis redis_documents redis_events redis_sets reload_process
    replay_process restore_process tls_process watch_process witness_process""".split()
# The directory and the files of the tests that start the executable.
DOCTESTS = {V0_1: ("node", COMMON),
            V0_2: ("app", [*COMMON, "arguments_process", "service_notify_process"])}
DOCTESTS[V0_3] = DOCTESTS[V0_4] = DOCTESTS[V0_2]
# The scripts in tests/operations that use the executable as a client or an operator does.
SCRIPTS = {V0_2: """auth backup bench check client counters etcd_api etcd_settings figures http
    lists members permissions redis_server replay text workloads""".split()}
SCRIPTS[V0_3] = SCRIPTS[V0_2] + """default_switch etcd_operator keyspace_commands levels lua pubsub
    redelivery redis_cli redis_guards scripts sentinel streams""".split()
SCRIPTS[V0_4] = SCRIPTS[V0_3] + """bench_app bulk_requests conflict_log connections copy
    former_members job_sizes programs redis_databases redis_options report_files""".split()

# Two released scripts can choose the same ports, so each gets a loopback interface of its own.
# Without network namespaces, they run one at a time.
PRIVATE_NETWORK = ["sh", ROOT / "tools" / "private_network.sh"]
IS_ISOLATED = subprocess.call([*PRIVATE_NETWORK, "true"], stderr=subprocess.DEVNULL) == 0

building = threading.Lock()


@functools.cache
def corrected_source(release):
    """Returns the release's source directory, with the edits of all corrections."""
    source, texts = old_release.source(release), {}
    for correction in CORRECTIONS:
        for file, old, new in correction.edits.get(release, ()):
            if file not in texts:
                texts[file] = subprocess.check_output(
                    ["git", "-C", ROOT, "show", f"{release.commit}:tests/{file}"], text=True)
            assert old in texts[file], f"{file} does not contain {old!r}"
            texts[file] = texts[file].replace(old, new)
    for file, text in texts.items():
        if (source / "tests" / file).read_text() != text:
            (source / "tests" / file).write_text(text)
    return source


@functools.cache
def test_program(release):
    etcd = corrected_source(release) / "build" / "etcd"
    if not etcd.is_symlink():
        etcd.parent.mkdir(exist_ok=True)
        etcd.symlink_to(ROOT / "build" / "etcd")
    return old_release.build(release, "build-tests", f"tests/{DOCTESTS[release][0]}_tests",
                             "-DCAPSTAN_TESTS=ON", "-DCMAKE_BUILD_TYPE=Unoptimised")


def run(command):
    environment = {**os.environ, "CAPSTAN_PROGRAM": options.program,
                   "NODE_PATH": str(ROOT / "build" / "npm" / "node_modules")}
    with tempfile.TemporaryDirectory() as directory:  # a node may create its default directory
        return subprocess.run([*PRIVATE_NETWORK, *command] if IS_ISOLATED else command,
                              cwd=directory, env=environment, capture_output=True, text=True,
                              errors="replace", check=False)


def compare_with_exceptions(release, suite, failures):
    """Each failure must match a pattern of a correction, and each pattern a failure."""
    patterns = {pattern: correction.races for correction in CORRECTIONS
                for pattern in correction.failures.get((release, suite), ())}
    unexpected = [text for text in failures if not any(re.search(p, text) for p in patterns)]
    assert not unexpected, "\n".join(dict.fromkeys(unexpected))
    obsolete = [p for p, races in patterns.items()
                if not races and not any(re.search(p, text) for text in failures)]
    assert not obsolete, f"obsolete exceptions: {obsolete}"


def doctest_failures(release, test_case):
    for node in test_case.iter():
        failed = node.get("success") == "false" or node.get("type") in ("ERROR", "FATAL ERROR")
        if not failed and node.tag != "Exception":
            continue
        expression, values = (node.findtext(tag, "").strip() for tag in ("Original", "Expanded"))
        ends_case = node.get("type", "").startswith("REQUIRE")  # it would hide the later checks
        if release is V0_1 and not ends_case and is_about_wording(expression, values):
            continue
        file = Path(node.get("filename", test_case.get("filename"))).name
        text = " ".join(" ".join(node.itertext()).split())
        yield f"{file}:{node.get('line', test_case.get('line'))}: {text}"


def doctest(release, suite):
    with building:
        program = test_program(release)
    output = run([program, f"--source-file=*/{suite}_test.cc", "--reporters=xml"])
    report = re.search(r"<doctest .*</doctest>", output.stdout, re.DOTALL)
    assert report, output.stdout + output.stderr
    cases = [one for one in ElementTree.fromstring(report[0]).iter("TestCase")
             if one.get("skipped") != "true"]
    assert cases, "no test case ran"
    failures = [text for one in cases for text in doctest_failures(release, one)]
    compare_with_exceptions(release, suite, failures)


def script(release, suite):
    with building:
        path = corrected_source(release) / "tests" / "operations" / f"{suite}_test.py"
    output = run([sys.executable, "-B", path, options.program])
    assert re.search(r"^\d+ passed", output.stdout, re.MULTILINE), output.stdout + output.stderr
    failures = re.findall(r"^FAIL (\S+) \S+ s\)\n(.*?)(?=^(?:ok|FAIL|skip|\d+ passed))",
                          output.stdout, re.MULTILINE | re.DOTALL)
    compare_with_exceptions(release, suite, [f"{name}: {text}" for name, text in failures])


for known, suites in SCRIPTS.items():
    case([known], suites)(script)
for known, (_, suites) in DOCTESTS.items():
    case([known], suites)(doctest)

main(jobs=2 if IS_ISOLATED else 1)
