#!/usr/bin/python3
"""A keyspace changes sides again and again while clients pay within it through every node.

    bench/switches.py [PROGRAM] [SWITCHES] [KEYS]

Three nodes with KEYS values of 100 bytes in the keyspace, and a client at each that moves 1 from a
common till to an account of its own, without a pause. Of ten switches two meet a kill -9 and two a
cut, one in each direction, up to 40 ms after they were asked for. Prints how long clients waited at
most for an answer during a switch, and in the moment before one; and whether the accounts balance.
Needs python3-redis."""

import collections, json, os, random, shutil, statistics, subprocess, sys, tempfile, threading, time
import redis

program = os.path.abspath(sys.argv[1] if len(sys.argv) > 1 else "build/capstan")
switches = int(sys.argv[2]) if len(sys.argv) > 2 else 100
keys = int(sys.argv[3]) if len(sys.argv) > 3 else 1000
ports = [25500, 25510, 25520]
directory = tempfile.mkdtemp()
everybody = ",".join(f"n{i + 1}=127.0.0.1:{port}" for i, port in enumerate(ports))
environment = dict(os.environ, NO_COLOR="1", CAPSTAN_ENDPOINTS=",".join(f"127.0.0.1:{p}" for p in ports))
nodes = [None] * 3


def start(i):
    nodes[i] = subprocess.Popen(
        [program, "serve", "--mode=cp", f"--name=n{i + 1}", f"--listen=127.0.0.1:{ports[i]}", "--lab",
         f"--join={everybody}", f"--data-dir={directory}/n{i + 1}"],
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def run(*args):
    return subprocess.run([program, *args], env=environment, capture_output=True, text=True)


def run_until_done(*args):
    while (done := run(*args)).returncode != 0:
        time.sleep(0.02)
    return done


def kill(i):
    nodes[i].kill()
    nodes[i].wait()
    start(i)


def cut_off(i):
    run("lab", "cut", f"n{i + 1}", "/", ",".join(f"n{j + 1}" for j in range(3) if j != i))
    time.sleep(1)
    run_until_done("lab", "heal")


class Client(threading.Thread):
    """After a payment whose outcome is unknown it opens another account: so each has what was
    acknowledged for it, or 1 more, and the last exactly that."""

    def __init__(self, i):
        super().__init__(daemon=True)
        self.i, self.paid, self.refused = i, [0], 0
        self.waited, self.over = 0.0, False

    def account(self, number):
        return f"cart/account/{self.i}/{number}"

    def pay(self, connection):
        lines = [["MULTI"], ["DECR", "cart/till"], ["INCR", self.account(len(self.paid) - 1)], ["EXEC"]]
        began = time.monotonic()
        try:
            connection.send_packed_command(connection.pack_commands(lines))
            for _ in lines:
                connection.read_response()
            self.paid[-1] += 1
        except redis.RedisError as error:
            if isinstance(error, redis.ResponseError) and not str(error).startswith("UNKNOWN"):
                self.refused += 1
            else:
                self.paid.append(0)
        self.waited = max(self.waited, time.monotonic() - began)

    def run(self):
        connection = redis.Connection(port=ports[self.i], socket_timeout=10)
        while not self.over:
            try:
                connection.connect()
            except redis.ConnectionError:
                time.sleep(0.01)
            else:
                self.pay(connection)


def balances(port, clients):
    node = redis.Redis(port=port)
    total = int(node.get("cart/till"))
    for client in clients:
        for number, paid in enumerate(client.paid):
            found = int(node.get(client.account(number)) or 0)
            if not paid <= found <= paid + (number + 1 < len(client.paid)):
                return False
            total += found
    return total == 0


def longest_wait_ms(clients):
    """Since this was asked last, once each has been served again."""
    for client in clients:
        paid = sum(client.paid)
        while sum(client.paid) == paid:
            time.sleep(0.001)
    longest = max(client.waited for client in clients)
    for client in clients:
        client.waited = 0.0
    return 1000 * longest


try:
    for i in range(3):
        start(i)
    run_until_done("keyspace", "create", "cart/", "--mode=ap")
    fill = redis.Redis(port=ports[0]).pipeline(transaction=False)
    for i in range(keys):
        fill.set(f"cart/{i}", "x" * 100)
    fill.execute()
    clients = [Client(i) for i in range(3)]
    for client in clients:
        client.start()
    waits = collections.defaultdict(list)
    put_off = 0
    random.seed(1)
    for i in range(switches):
        into = "cp" if i % 2 == 0 else "ap"
        time.sleep(0.1)
        waits["100 ms before"].append(longest_wait_ms(clients))
        fault = {3: kill, 4: cut_off, 8: kill, 9: cut_off}.get(i % 10)
        if fault:
            strikes = threading.Timer(random.uniform(0, 0.04), fault, [random.randrange(3)])
            strikes.start()
        while run("switch-mode", "cart/", f"--mode={into}").returncode != 0:
            put_off += 1
            time.sleep(0.05)
        if fault:
            strikes.join()
            for name in "n1", "n2", "n3":  # until each follows the log again
                run_until_done("put", "there", name, f"--node={name}")
        waits[f"into {into}" + (f", {fault.__name__}" if fault else "")].append(longest_wait_ms(clients))
    for client in clients:
        client.over = True
    for client in clients:
        client.join()
    print("the longest wait of a client")
    for when, all_of in sorted(waits.items()):
        print(f"  {when}: median {statistics.median(all_of):.0f} ms, most {max(all_of):.0f} ms; over 50 ms "
              f"{sum(one > 50 for one in all_of)} of {len(all_of)}")
    for port in ports:  # in AP mode the last payments are still on their way
        redis.Redis(port=port).wait(2, 10_000)
    kept = json.loads(run_until_done("keyspace", "certificates", "cart/", "--json").stdout)["keyspaces"]
    print(f"{switches} switches, {put_off} times put off, {len(kept)} certificates; payments: "
          f"{sum(sum(c.paid) for c in clients)} acknowledged, {sum(len(c.paid) - 1 for c in clients)} unknown, "
          f"{sum(c.refused for c in clients)} refused")
    good = all(balances(port, clients) for port in ports)
    print("the accounts balance on every node" if good else "THE ACCOUNTS DO NOT BALANCE")
    sys.exit(0 if good else 1)
finally:
    for node in nodes:
        if node:
            node.kill()
    shutil.rmtree(directory, ignore_errors=True)
