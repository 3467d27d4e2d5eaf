"""Hostile configuration files, the service manager, and programs written for release 0.1.0."""

import json
import re
import subprocess
import xml.dom.minidom

from cluster import DEADLINE, Cluster, assert_equal, case, cluster_case, main, node_case, wait_until

HOSTILE_FILES = {
    "comma.yml": ('{"name":"n1"},', "invalid YAML"),
    "aliases.yml": (f"a: &a {'x' * 100_000}\nlog-outputs: [{'*a,' * 30_000}]", "1 MiB"),
    "deep.yml": ("[" * 100_000, "64 levels"),
    "large.yml": ("#" * 2_000_000, "larger than 1 MiB"),
    "dotted.toml": ("a" + ".a" * 200_000 + "=1", "more than 8 parts"),
    "quoted.toml": ("x = '''a''''\n[a" + ' . "a"' * 100_000 + "]", "2: a dotted key"),
    "header.toml": ("[$x]\n", "Error while parsing"),
    "bracket.toml": ("a = [}\n", "Error while parsing"),
    "date.toml": ("a = 1979-05-27 1\n", "Error while parsing"),
}


def limited(cluster, *arguments):
    return subprocess.run(["prlimit", "--as=2000000000", cluster.program, *arguments],
                          cwd=cluster.directory, env=cluster.environment(), capture_output=True,
                          text=True, timeout=DEADLINE)


def through_shell(words):
    """Returns the arguments that a shell makes of a part of a printed command."""
    output = subprocess.check_output(["bash", "-c", "printf '%s\\0' " + words], text=True)
    return output.split("\0")[:-1]


@node_case(on="cp")
def printed_commands_survive_a_shell(node):
    for prefix in ["jobs$eu/", "a;b/", "it's/", "a b/", "*", "`x`/", "é/", "a\tb'\\n/", "~", "#"]:
        node.cli("keyspace", "create", prefix, "--mode=ap")
        for words, pattern in [
                (["keyspace", "drop", prefix], r"--confirm=(.*)\. Nothing"),
                (["switch-mode", prefix, "--mode=cp", "--consistency=default"],
                 r"keyspace set (.*) --consistency")]:
            advice = re.search(pattern, node.cli(*words, check=False).stderr)
            assert_equal(through_shell(advice[1]), [prefix])


@cluster_case(on="cp", auth=True, size=2)
def a_password_file_from_windows_sets_the_password_and_logs_in(cluster):
    node, line = cluster.nodes[0], "\ufeffsecret\r\n"
    node.cli("user", "add", "carol", input=line)
    node.api("user_add", user="old", password=line[:-1])  # as 0.4.0 stored it
    # Any client can log in with "$(cat FILE)", which keeps the marks of the file.
    for password in ("secret", "secret\r", "\ufeffsecret", line[:-1]):
        assert node.api("authenticate", user="carol", password=password)["token"]
        assert_equal(node.redis("AUTH", "carol", password), "OK")
    for password in ("\r", "secre\r", "secret\r\r", "\rsecret", "secret\ufeff"):
        assert "WRONGPASS" in str(node.redis("AUTH", "carol", password, check=False)), password
    endpoints = "--endpoints=" + ",".join(each.address for each in cluster.nodes)
    bench = ["bench", "--duration=200ms", "--warmup=0s", "--keys=10", "--rate=100"]
    for user in ("carol", "old"):
        node.api("user_grant", user=user, role="root")
        cluster.wait_converged()
        for command in (["put", "k", "v"], bench, [*bench, "--protocol=resp"],
                        ["compare", "--levels=cp", "--scenario=none", "--duration=1s"]):
            cluster.run(*command, endpoints, f"--user={user}", input=line)
            cluster.run(*command, endpoints, f"--user={user}:{line[:-1]}")
            wrong = cluster.run(*command, endpoints, f"--user={user}", input="x\r\n", check=False)
            assert wrong.returncode != 0 and "password" in wrong.stderr, (command, wrong)


@case(HOSTILE_FILES)
def a_hostile_file_is_a_usage_error(name):
    text, message = HOSTILE_FILES[name]
    with Cluster("cp", size=1, start=False) as cluster:
        (cluster.directory / name).write_text(text)
        commands = [("config", "show", f"--config-file={name}")]
        if name.endswith(".toml"):
            commands = [("config", "show", f"--config={name}"), ("compare", f"--workload={name}")]
        for command in commands:
            done = limited(cluster, *command)
            assert done.returncode == 2 and message in done.stderr, (done.returncode, done.stderr)


@case
def a_malformed_file_does_not_stop_a_running_node():
    with Cluster("cp", size=1, start=False) as cluster:
        node, file = cluster.nodes[0], cluster.directory / "etcd.yml"
        file.write_text(json.dumps({"name": node.name, "data-dir": str(node.data)}))
        node.flags.append(f"--config-file={file}")
        node.prefix = ["prlimit", "--data=1000000000"]
        cluster.start()
        file.write_text(file.read_text() + ",")
        node.signal(1)
        wait_until(lambda: node.check_running() and "reload_failed" in node.log(), "the error")
        assert_equal(node.redis("PING"), "PONG")


@case
def an_address_that_is_not_assigned_yet_is_worth_a_restart():
    with Cluster("cp", size=1, start=False) as cluster:
        done = cluster.run("serve", "--mode=cp", "--listen=192.0.2.1:2379", check=False)
        assert_equal(done.returncode, 1)  # the systemd unit does not restart after 2 or 74


@case
def text_from_files_is_escaped():
    with Cluster("cp", size=1, start=False) as cluster:
        (cluster.directory / "w.toml").write_text(
            'description = "\\u001b[7m"\nduration = "1s"\nrate = 10\n'
            '[[data]]\nmix = {read = 100}\n')
        done = cluster.run("compare", "--workload=w.toml")
        assert "\x1b" not in done.stdout + done.stderr and "x1b[7m" in done.stdout + done.stderr
        (cluster.directory / "h.edn").write_bytes(b"""
            {:process 0 :type :invoke :f :write :value "a" :time 1}
            {:process 0 :type :ok :f :write :value "a" :time 2}
            {:process 1 :type :invoke :f :read :value nil :time 3}
            {:process 1 :type :ok :f :read :value "caf\xe9" :time 4}""")
        cluster.run("check", "h.edn", "--svg=h.svg", check=False)
        xml.dom.minidom.parse(str(cluster.directory / "h.svg"))


@case
def the_last_endpoints_flag_is_tried_first():
    with Cluster("cp", size=1) as first, Cluster("cp", size=1) as last:
        nodes = first.nodes + last.nodes
        first.run("put", "k", "v", *(f"--endpoints={node.address}" for node in nodes))
        assert_equal([node.redis("GET", "k") for node in nodes], [None, "v"])


@case
def compare_writes_its_report_under_both_names():
    with Cluster("cp", size=1, start=False) as cluster:
        cluster.run("compare", "--type=counter", "--seed=7", "--net=virtual")
        for extension in ("json", "html"):
            short, long = (cluster.directory / f"out/compare-7{kind}.{extension}"
                           for kind in ("", "-counter"))
            assert short.read_bytes() == long.read_bytes()


@node_case(on="cp")
def bench_with_every_reports_a_disturbance_and_succeeds(node):
    command = [node.program, "bench", f"--endpoints={node.address}", "--duration=3s", "--rate=200",
               "--every=1s", "--json"]
    with subprocess.Popen(command, env=node.cluster.environment(), stdout=subprocess.PIPE,
                          stderr=subprocess.DEVNULL, text=True) as bench:
        bench.stdout.readline()
        node.kill()
        node.start()
        assert json.loads(bench.stdout.readlines()[-1])["errors"]
        assert_equal(bench.wait(DEADLINE), 0)


@node_case(on="cp")
def deno_is_not_a_browser(node):
    deno = {"Host": "capstan:2379", "User-Agent": "Deno/2.8.0", "Accept-Language": "*"}
    assert_equal(node.http("/health", headers=deno)[0], 200)
    # A script in a browser can set the same headers, but cannot remove this one.
    assert_equal(node.http("/api/v1/status", headers=deno | {"Connection": "keep-alive"})[0], 403)


main(jobs=2)
