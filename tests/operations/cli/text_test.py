"""Stored text stays text in terminals and logs, and the command line reports I/O errors."""

import contextlib
import json
import os
import pty
import re
import subprocess

from cluster import DEADLINE, Cluster, assert_equal, case, cluster_case, main, node_case, wait_until

CONTROLS = "\x1b[7m\x9b7m\nforged"
LATIN_1 = os.fsdecode(b"caf\xe9")


def spawn(node, *arguments, **streams):
    env = node.cluster.environment() | {"CAPSTAN_ENDPOINTS": node.address, "TERM": "xterm",
                                        "CAPSTAN_TIMEOUT": "60s", "NO_COLOR": ""}
    return subprocess.Popen([node.program, *arguments], env=env, cwd=node.cluster.directory,
                            **{"stdin": subprocess.DEVNULL, "stderr": subprocess.PIPE} | streams)


def on_terminal(node, *arguments):
    ours, theirs = pty.openpty()
    with spawn(node, *arguments, stdout=theirs, stderr=theirs), open(ours, "rb", 0) as terminal:
        os.close(theirs)
        output = b""
        with contextlib.suppress(OSError):  # EIO marks the end
            while piece := terminal.read(65536):
                output += piece
    return output.decode()


@node_case(on="cp")
def terminal_receives_no_stored_controls(node):
    node.redis("HSET", "h", CONTROLS, CONTROLS)
    node.redis("SET", "k", CONTROLS + LATIN_1)
    node.api("role_add", role=CONTROLS)
    node.api("user_add", user=CONTROLS, password="p")
    node.cli("keyspace", "create", CONTROLS, "--mode=ap")
    for command in ("redis hgetall h", "role list", "user list", "get k", "keyspace list",
                    "role list --json"):
        output = on_terminal(node, *command.split())
        assert "forged" in output, (command, output)
        assert not re.search("\x1b|\x9b|\nforged", output), (command, output)
    assert_equal(json.loads(output)["names"], [CONTROLS])
    assert on_terminal(node, "put", "a", "b").startswith("\x1b[34m")
    assert_equal(node.cli("redis", "hvals", "h").stdout, CONTROLS + "\n")  # a pipe is exact


@case(["text", "json"])
def log_has_one_line_per_event(log_format):
    with Cluster("cp", size=1, flags=[f"--log-format={log_format}"]) as cluster:
        node, = cluster.nodes
        node.cli("keyspace", "create", CONTROLS + LATIN_1, "--mode=ap")
        wait_until(lambda: "forged" in node.log())
        node.stop()
        log = node.log_path.read_bytes().decode()
        assert not re.search("\x1b|\x9b|\nforged", log), log
        if log_format == "json":
            assert all(json.loads(line)["event"] for line in log.splitlines() if "forged" in line)


@case
def failed_output_fails_the_command():
    with Cluster("ap", size=1) as cluster, open("/dev/full", "w") as full:
        node, = cluster.nodes
        node.redis("SET", "k", "v")
        lease = node.api("lease_grant", ttl=600)["lease"]
        for command in ("get k", "status", "help", "version", "completion bash",
                        "config show --mode=ap", f"lease keep-alive {lease}"):
            process = spawn(node, *command.split(), stdout=full)
            errors = process.communicate(timeout=DEADLINE)[1]
            assert_equal((command, process.returncode), (command, 1))
            assert b"cannot write to standard output" in errors, errors


@node_case(on="ap")
def watch_ends_with_its_reader(node):
    watch = spawn(node, "watch", "k", stdout=subprocess.PIPE)
    watch.stdout.close()
    wait_until(lambda: node.redis("SET", "k", "v") and watch.poll() is not None)
    assert_equal((watch.returncode, watch.stderr.read()), (1, b""))


@case
def unreadable_input_stores_nothing():
    with Cluster("ap", size=1) as cluster, open(os.devnull, "w") as write_only:
        node, = cluster.nodes
        node.redis("SET", "k", "v")
        put = spawn(node, "put", "k", "-", stdin=write_only)
        assert b"cannot read standard input" in put.communicate()[1]
        assert_equal((put.returncode, node.redis("GET", "k")), (1, "v"))


@node_case(on="cp")
def arguments_that_are_not_utf8_do_not_abort(node):
    for command in ("role add X", "user add u:X", "get k --user=X:p", "outcome X",
                    "members add X:1", "put k v --request-id=X"):
        done = node.cli(*command.replace("X", LATIN_1).split(), check=False)
        assert done.returncode == 2 and "UTF-8" in done.stderr, done
    node.cli("keyspace", "create", LATIN_1, "--mode=ap")
    for command in ("backup copy", "keyspace show X", "put X X", "get X"):
        assert json.loads(node.cli(*command.replace("X", LATIN_1).split(), "--json").stdout)


@cluster_case(on="cp", size=1, start=False)
def paths_that_cannot_be_resolved_do_not_abort(cluster):
    (cluster.directory / "loop").symlink_to("loop")  # unlike a file mode, this stops root too
    serve = ["serve", *cluster.nodes[0].serve_flags()[:3], "--data-dir=loop/x"]
    for command in (serve, ["replay", "loop/x"], ["check", "loop/x"]):
        done = cluster.run(*command, check=False)
        assert done.returncode > 0 and "loop" in done.stderr, done


@cluster_case(on="ap", auth=True)
def local_user_change_is_not_called_refused(cluster):
    node = cluster.nodes[0]
    cluster.partition(node)
    wait_until(lambda: node.status()["reachable"] == 1)
    done = node.cli("user", "add", "u:p")
    assert_equal((done.stdout, done.stderr), ("ok (local): added u\n", ""))


main(jobs=2)
