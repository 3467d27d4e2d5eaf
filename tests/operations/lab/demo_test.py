"""`capstan demo` with more nodes and distant ones, driven through its standard input."""

import json
import re
import subprocess
import time
import urllib.request

from cluster import DEADLINE, assert_equal, case, main, options, wait_until


def seconds_of_a_write(port):
    request = json.dumps({"op": "put", "key": "k", "value": "v"}).encode()
    start = time.monotonic()
    urllib.request.urlopen(f"http://127.0.0.1:{port}/api/v1/kv", request, DEADLINE).close()
    return time.monotonic() - start


@case
def nodes_and_round_trip_outlast_a_heal():
    command = [options.program, "demo", "--nodes=4", "--rtt=80ms", "--bandwidth=2Mbit", "--load=0"]
    with subprocess.Popen(["timeout", str(3 * DEADLINE), *command], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as demo:
        def run(lines, last_line):
            print(lines, file=demo.stdin, flush=True)
            output = ""
            while last_line not in output:
                assert (line := demo.stdout.readline()), output
                output += line
            return output

        def delays():
            shown = run("lab show\nversion", "capstan 0.")
            return sorted(map(int, re.findall(r"delays frames to n\d by (\d+) ms", shown)))

        try:
            greeting = run("version", "capstan 0.")
            ports = re.findall(r"n\d 127.0.0.1:(\d+)", greeting)
            assert len(ports) == 8 and "lab cut n1 / n2,n3,n4 " in greeting, greeting
            assert_equal(delays(), [40] * 24)
            shown = run("lab heal\nlab show\nversion", "capstan 0.")
            assert_equal(len(re.findall(r"limits its link to n\d to 2 Mbit/s", shown)), 24)
            assert " left" not in shown, shown
            wait_until(lambda: delays() == [40] * 24, "the delays of all links")
            # A CP write needs at least one round trip.
            assert wait_until(lambda: seconds_of_a_write(ports[0]), "a write") >= 0.08
        finally:
            demo.stdin.close()
        assert_equal(demo.wait(DEADLINE), 0)


@case(["--nodes=1", "--nodes=8", "--rtt=501ms", "--bandwidth=5", "--bandwidth=1kbit"])
def a_value_out_of_range_is_refused(flag):
    done = subprocess.run([options.program, "demo", flag], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 2 and flag.split("=")[0] in done.stderr, done


@case(["demo", "compare", "bench"])
def both_ends_of_the_rtt_range_give_the_same_range(command):
    def accepted(value):
        done = subprocess.run([options.program, command, f"--rtt={value}"], capture_output=True,
                              stdin=subprocess.DEVNULL, text=True, timeout=DEADLINE)
        assert done.returncode == 2, done
        return done.stderr.split("; expected ")[1]
    assert_equal(accepted("-1ms"), accepted("501ms"))


main()
