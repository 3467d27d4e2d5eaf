"""Stock clients against three nodes with bank/ in CP mode, likes/ and cart/ in AP mode.

    keyspaces.py PROGRAM HOST:PORT,... PART

Prints "nothing", or what it found wrong."""

import base64, concurrent.futures, http.client, json, subprocess, sys, time
import etcd3, grpc, redis
from etcd3 import etcdrpc

program, endpoints, part = sys.argv[1:]
ports = [int(one.rsplit(":", 1)[1]) for one in endpoints.split(",")]
n1, n2, n3 = (redis.Redis(port=port, decode_responses=True, single_connection_client=True) for port in ports)
etcd = etcd3.client(host="127.0.0.1", port=ports[0])
PATIENCE_MS = 20_000


def same(got, wanted):
    assert got == wanted, f"{got!r}, not {wanted!r}"


def until(holds):
    end = time.monotonic() + PATIENCE_MS / 1000
    while not holds():
        assert time.monotonic() < end


def capstan(*args):
    until(lambda: subprocess.run([program, *args, f"--endpoints={endpoints}"], capture_output=True).returncode == 0)


def says(node, *words):
    try:
        return node.execute_command(*words)
    except redis.ResponseError as error:
        return str(error)


def fields(node, *words):
    said = node.execute_command("CAPSTAN", *words)
    return dict(zip(said[::2], said[1::2]))


def post(port, path, body, headers):
    connection = http.client.HTTPConnection("127.0.0.1", port)
    connection.request("POST", path, json.dumps(body), headers)
    reply = connection.getresponse()
    return reply.headers, reply.read().decode()


# A put to cart/7 in the name of an epoch: outcome, mode, epoch and text of its answer.
def put_by_grpc(epoch):
    put = etcdrpc.PutRequest(key=b"cart/7", value=b"v")
    try:
        _, call = etcd.kvstub.Put.with_call(put, metadata=[("capstan-epoch", epoch)])
        said, text = {"capstan-outcome": "ok", "capstan-mode": "cp", **dict(call.initial_metadata())}, ""
    except grpc.RpcError as error:
        said, text = dict(error.trailing_metadata()), error.details()
    return said["capstan-outcome"], said["capstan-mode"], said["capstan-epoch"], text


def put_by_redis(epoch):
    same(says(n1, "CAPSTAN", "EPOCH", epoch), "OK")
    text, said = says(n1, "SET", "cart/7", "v"), fields(n1, "OUTCOME")
    return said["outcome"], said["mode"], said["epoch"], text


def put_by_http(epoch, path="/api/v1/kv", body={"op": "put", "key": "cart/7", "value": "v"}):
    said, text = post(ports[0], path, body, {"Capstan-Epoch": epoch})
    return said["Capstan-Outcome"], said["Capstan-Mode"], said["Capstan-Epoch"], text


def put_by_gateway(epoch):
    return put_by_http(epoch, "/v3/kv/put", {"key": base64.b64encode(b"cart/7").decode()})


def epochs():
    for mode in "cp", "ap":
        old = fields(n1, "KEYSPACE", "cart/7")["epoch"]
        capstan("switch-mode", "cart/", f"--mode={mode}", "--node=n1")
        rule = fields(n1, "KEYSPACE", "cart/7")
        same((rule["prefix"], rule["mode"]), ("cart/", mode))
        for put in put_by_grpc, put_by_redis, put_by_http, put_by_gateway:
            *said, text = put(old)
            same(said, ["failed", mode, rule["epoch"]])
            assert f"{mode} mode, epoch {rule['epoch']}" in text and "cart/" in text, text
            outcome, *said, _ = put(rule["epoch"])
            same([outcome[:2], *said], ["ok", mode, rule["epoch"]])
    assert "must be a number" in put_by_http("seven")[3]


def pipelines():
    def in_order(key, reads):
        line = n2.pipeline(transaction=False)
        for i in range(100):
            line.incr(key)
            if reads and i % 25 == 0:
                line.get(key)
        said = [int(one or 0) for one in line.execute(raise_on_error=False) if not isinstance(one, Exception)]
        same(said, sorted(said))
        return len(said)

    until(lambda: in_order("bank/n", reads=True) == 104)
    with concurrent.futures.ThreadPoolExecutor() as beside:
        for mode in ["cp", "ap"] * 3:
            change = beside.submit(capstan, "switch-mode", "cart/", f"--mode={mode}")
            while not change.done():
                in_order("cart/n", reads=mode == "cp")
            change.result()


def conditions():
    for disturbed in False, True:
        same(says(n1, "WATCH", "bank/alice"), True)
        if disturbed:
            n2.set("bank/alice", 5)
        says(n1, "MULTI")
        says(n1, "SET", "bank/alice", 1)
        same(says(n1, "EXEC"), None if disturbed else ["OK"])
    assert "requires CP mode" in str(says(n1, "WATCH", "cart/7"))
    try:
        etcd.kvstub.Put(etcdrpc.PutRequest(key=b"cart/7", lease=etcd.lease(60).id))
        assert False, "a lease holds a key of another group"
    except grpc.RpcError as error:
        assert "replicated separately" in error.details(), error.details()


def read_after(token, port, wait_ms, key, **more):
    get = {"op": "get", "key": key, "timeout_micros": 1000 * wait_ms, **more}
    said = json.loads(post(port, "/api/v1/kv", get, {"Capstan-After": token})[1])
    return said.get("reason") or [kv["value"] for kv in said["kvs"]]


def sessions():
    n1.incr("likes/7")
    same(n1.wait(2, PATIENCE_MS), 2)
    capstan("lab", "cut", "n1", "/", "n2,n3")
    n1.set("cart/7", "book")
    same(n1.wait(1, 50), 0)
    token = says(n1, "CAPSTAN", "TOKEN")
    same(says(n2, "CAPSTAN", "AFTER", token, 50)[:5], "STALE")
    same(read_after(token, ports[1], 50, "cart/7"), "stale")
    same(read_after(token, ports[1], 50, "c", prefix=True), "stale")
    capstan("lab", "heal")
    for mode in "ap", "cp", "ap":
        capstan("switch-mode", "cart/", f"--mode={mode}")
        same(says(n2, "CAPSTAN", "AFTER", token, PATIENCE_MS), "OK")
        same(read_after(token, ports[2], PATIENCE_MS, "cart/7"), ["book"])
    capstan("user", "add", "root:secret")
    capstan("user", "grant", "root", "root")
    capstan("auth", "enable")
    until(lambda: read_after("k7f", ports[0], 50, "cart/7") == "user_empty")  # no stranger waits


def left_out():
    capstan("lab", "cut", "n3", "/", "n1,n2")
    n3.set("cart/8", "pen")
    alone = says(n3, "CAPSTAN", "TOKEN")
    capstan("switch-mode", "cart/", "--mode=cp", "--without=n3", "--node=n1")
    n1.set("cart/7", "book")
    same(read_after(says(n1, "CAPSTAN", "TOKEN"), ports[2], 50, "cart/7"), "stale")
    assert "capstan keyspace orphans cart/" in says(n1, "CAPSTAN", "AFTER", alone, 50)
    capstan("lab", "heal")

    def merged():
        capstan("keyspace", "merge-orphans", "cart/")
        return n1.exists("cart/8")

    until(merged)
    same(read_after(alone, ports[0], PATIENCE_MS, "cart/8"), ["pen"])


for node in "n1", "n2", "n3":
    capstan("keyspace", "show", "cart/", f"--node={node}")
globals()[part]()
print("nothing")
