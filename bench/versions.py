#!/usr/bin/python3
"""Two builds of the program beside each other: does the second cost more?

    bench/versions.py BEFORE AFTER [PAIRS] [SECONDS] [keyspace]

In each mode three fresh nodes of either build, all at the same time. They are loaded in turns, for
SECONDS each, by 64 connections of AFTER's generator, so that whatever else the machine does meets
both alike. Prints, of PAIRS such turns, the median of the second build's figure over the first's, and
within what bounds that median is with 95 %: requests a second, and the processor time that the nodes
took for each. With "keyspace" AFTER has all those keys in a keyspace of the cluster's mode."""

import glob, json, os, shutil, statistics, subprocess, sys, tempfile, time

before, after = (os.path.abspath(path) for path in sys.argv[1:3])
pairs = int(sys.argv[3]) if len(sys.argv) > 3 else 40
seconds = float(sys.argv[4]) if len(sys.argv) > 4 else 1
in_keyspace = sys.argv[5:] == ["keyspace"]
environment = dict(os.environ, NO_COLOR="1")
TURNS_OF_A_CLUSTER = 20  # then fresh ones: two of the same build may differ by 4 % for all their life


class Cluster:
    def __init__(self, program, mode, port, keyspace=False):
        self.directory = tempfile.mkdtemp()
        ports = [port, port + 10, port + 20]
        self.endpoints = ",".join(f"127.0.0.1:{port}" for port in ports)
        everybody = ",".join(f"n{i + 1}=127.0.0.1:{port}" for i, port in enumerate(ports))
        self.nodes = [subprocess.Popen(
            [program, "serve", f"--mode={mode}", f"--name=n{i + 1}", f"--listen=127.0.0.1:{port}",
             f"--join={everybody}", f"--data-dir={self.directory}/n{i + 1}", "--log-level=error"],
            stdout=subprocess.DEVNULL) for i, port in enumerate(ports)]
        create = [program, "keyspace", "create", "0000", f"--mode={mode}", f"--endpoints={self.endpoints}"]
        while keyspace and subprocess.run(create, capture_output=True).returncode != 0:
            time.sleep(0.05)
        while not self.load("put", 0.2):
            time.sleep(0.05)
        self.load("put", 2)

    def spent(self):
        """Seconds of processor time, of all threads."""
        total = 0
        for node in self.nodes:
            for path in glob.glob(f"/proc/{node.pid}/task/*/schedstat"):
                with open(path) as stat:
                    total += int(stat.read().split()[0])
        return total / 1e9

    def load(self, op, duration):
        """Requests a second and processor time for each; None if none was answered."""
        began = self.spent()
        done = subprocess.run(
            [after, "bench", f"--endpoints={self.endpoints}", f"--op={op}", f"--duration={int(duration * 1000)}ms",
             "--warmup=0s", "--keys=10000", "--json"], env=environment, capture_output=True, text=True)
        ok = json.loads(done.stdout.splitlines()[0])["ok"] if done.returncode == 0 else 0
        return (ok / duration, (self.spent() - began) / ok) if ok else None

    def stop(self):
        for node in self.nodes:
            node.kill()
            node.wait()
        shutil.rmtree(self.directory, ignore_errors=True)


def median(ratios):
    """With the order statistics that bound it (two-sided sign test)."""
    ratios = sorted(ratios)
    reach = 0.98 * len(ratios) ** 0.5
    low, high = (ratios[round(len(ratios) / 2 + way * reach) - (way > 0)] for way in (-1, 1))
    return f"{statistics.median(ratios):.3f} x ({low:.3f} to {high:.3f})"


def compare(mode, turns, ratios):
    clusters = [Cluster(before, mode, 25600), Cluster(after, mode, 25700, in_keyspace)]
    try:
        for op, of_op in ratios.items():
            for i in range(turns):
                figures = {which: clusters[which].load(op, seconds) for which in ((0, 1) if i % 2 == 0 else (1, 0))}
                of_op.append([second / first for first, second in zip(figures[0], figures[1])])
    finally:
        for cluster in clusters:
            cluster.stop()


for mode in "cp", "ap":
    ratios = {"put": [], "get": []}
    for done in range(0, pairs, TURNS_OF_A_CLUSTER):
        compare(mode, min(TURNS_OF_A_CLUSTER, pairs - done), ratios)
    for op, of_op in ratios.items():
        rates, costs = zip(*of_op)
        print(f"{mode} {op}s: {median(rates)} as many a second, {median(costs)} the processor time each", flush=True)
