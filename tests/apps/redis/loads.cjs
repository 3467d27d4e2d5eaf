// The Node.js libraries under a load of redis_loads_test.py: node loads.cjs NAME PORT...
const assert = require("node:assert/strict");
const { createHash, randomBytes } = require("node:crypto");
const { once } = require("node:events");
const { readFileSync } = require("node:fs");
const { createServer } = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");
const abort = require("./abort.cjs");

const host = "127.0.0.1";
const nodes = process.argv.slice(3).map((port) => ({ host, port: Number(port) }));
const [first, second] = nodes.map((node) => new Redis(node));
const nodeRedis = () => require("redis").createClient({ socket: nodes[0] }).connect();
const [count, bulk, read, filler] = JSON.parse(readFileSync("load.json", "utf8"));
const range = (length, start = 0) => Array.from({ length }, (_, i) => start + i);
const batches = range(count / bulk).map((i) => range(bulk, i * bulk));
const payload = (name) => `${name}:${filler}`;
const report = (event, value) => console.log(`= ${event} ${value}`);
const received = (text, attempt = 1) =>
  report(`attempt${attempt}`, createHash("md5").update(text).digest("hex"));
const keyCount = async () => (await second.keys("*")).length;

async function forAll(action) {
  for (const batch of batches) await Promise.all(batch.map(action));
}

async function runBullmq(add) {
  const { Queue, Worker } = require("bullmq");
  const queue = new Queue("jobs", { connection: nodes[0] }).on("error", abort);
  for (const batch of batches) {
    await add(queue, batch.map((n) => ({ name: `${n}`, data: payload(n), queueName: "jobs" })));
  }
  report("stored", await queue.getWaitingCount());
  const worker = new Worker("jobs", async ({ name, data, attemptsMade, timestamp, opts }) => {
    if (name === "retried" && attemptsMade === 0) throw new Error("the first attempt fails");
    assert.ok(Date.now() >= timestamp + (opts.delay ?? 0));
    received(data, attemptsMade + 1);
    if (Number(name) === read - 1) await queue.drain();
    return data;
  }, { connection: nodes[1], lockDuration: 600_000 }).on("error", abort);
  worker.on("failed", ({ name }, error) => name === "retried" || abort(error));
  while ((await queue.getCompletedCount()) < read) await sleep(100);
  await queue.add("retried", payload("retried"), { attempts: 2, backoff: 100 });
  await queue.add("delayed", payload("delayed"), { delay: 500 });
  while ((await queue.getCompletedCount()) < read + 2) await sleep(100);
  report("left", await queue.count());
}

const loads = {
  async ioredis() {
    for (const batch of batches) await first.multi(batch.map((n) => ["rpush", "items", payload(n)])).exec();
    report("stored", await second.llen("items"));
    for (const text of await second.lpop("items", read)) received(text);
    await first.ltrim("items", 1, 0);
    report("left", await keyCount());
  },

  async node_redis() {
    const client = await nodeRedis();
    await forAll((n) => client.xAdd("items", "*", { text: payload(n) }));
    report("stored", await client.xLen("items"));
    for (const { message } of await client.xRange("items", "-", "+", { COUNT: read })) received(message.text);
    await client.xTrim("items", "MAXLEN", 0);
    report("left", await client.xLen("items"));
  },

  async connect_redis() {
    const { RedisStore } = require("connect-redis");
    const store = new RedisStore({ client: await nodeRedis() });
    const ids = range(count).map(() => randomBytes(24).toString("base64url")); // as express-session
    await forAll((n) => store.set(ids[n], { text: payload(n) }));
    report("stored", await store.length());
    for (const n of range(read)) received((await store.get(ids[n])).text);
    const all = new Map((await store.all()).map(({ id, text }) => [id, text]));
    assert.ok(all.size === count && ids.every((id, n) => all.get(id) === payload(n)));
    await store.clear();
    report("left", await store.length());
  },

  async rate_limiter_flexible() {
    const { RateLimiterRedis } = require("rate-limiter-flexible");
    const limiter = new RateLimiterRedis({ storeClient: first, points: count, duration: 86_400 });
    await forAll((n) => limiter.consume(payload(n), n + 1));
    report("stored", await keyCount());
    for (const n of range(read)) received(payload((await limiter.get(payload(n))).consumedPoints - 1));
    await forAll((n) => limiter.delete(payload(n)));
    report("left", await keyCount());
  },

  async redlock() {
    const Redlock = require("redlock");
    const redlock = new Redlock([first]).on("clientError", abort);
    const locks = [];
    for (const batch of batches) locks.push(await redlock.lock(batch.map(payload), 86_400_000));
    report("stored", await keyCount());
    for (const name of range(read).map(payload)) if (await second.exists(name)) received(name);
    for (const lock of locks) await lock.unlock();
    report("left", await keyCount());
  },

  async socket_io() {
    const { Server } = require("socket.io");
    const { createAdapter } = require("@socket.io/redis-adapter");
    const http = createServer();
    const [sender] = [createServer(), http].map((server, i) =>
      new Server(server, { adapter: createAdapter(new Redis(nodes[i]), new Redis(nodes[i])) }));
    await once(http.listen(0, host), "listening");
    const browser = require("socket.io-client")(`http://${host}:${http.address().port}`, { transports: ["websocket"] });
    await once(browser, "connect");
    while ((await sender.of("/").adapter.serverCount()) < 2) await sleep(20);
    let arrived = 0;
    browser.on("item", (text) => arrived++ < read && received(text));
    for (const batch of batches) {
      for (const n of batch) sender.emit("item", payload(n));
      while (arrived <= batch.at(-1)) await sleep(5);
    }
    report("stored", arrived);
    report("left", await keyCount());
  },

  bullmq: () => runBullmq((queue, jobs) => queue.addBulk(jobs)),

  bullmq_flow() {
    const { FlowProducer } = require("bullmq");
    const flows = new FlowProducer({ connection: nodes[2] });
    return runBullmq((_, children) => flows.add({ name: "parent", queueName: "parents", children }));
  },
};

loads[process.argv[2]]().then(() => process.exit());
