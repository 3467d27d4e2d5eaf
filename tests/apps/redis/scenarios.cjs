// Scenarios for the Node.js libraries: node scenarios.cjs NAME PORT...
const assert = require("node:assert/strict");
const { once } = require("node:events");
const { createServer } = require("node:http");
const { setTimeout: sleep } = require("node:timers/promises");
const Redis = require("ioredis");

const host = "127.0.0.1";
const nodes = process.argv.slice(3).map((port) => ({ host, port: Number(port) }));
const connectAll = () => nodes.map((node) => new Redis(node));
const nodeRedis = (socket) => require("redis").createClient({ socket }).connect();

async function listen(server) {
  await once(server.listen(0, host), "listening");
  return `http://${host}:${server.address().port}`;
}

const scenarios = {
  async ioredis() {
    const [first, second] = connectAll();
    const replies = await first.multi().set("n", 1).incrby("n", 4).hset("user", { a: 1 }).exec();
    assert.deepEqual(replies, [[null, "OK"], [null, 5], [null, 1]]);
    assert.deepEqual(await first.hgetall("user"), { a: "1" });
    await assert.rejects(first.incr("user"), /WRONGTYPE/);
    assert.deepEqual((await first.scanStream().toArray()).flat().sort(), ["n", "user"]);
    const popped = second.blpop("jobs", 0);
    await first.rpush("jobs", "one");
    assert.deepEqual(await popped, ["jobs", "one"]);
  },

  async node_redis() {
    const [first, second] = await Promise.all(nodes.map(nodeRedis));
    assert.deepEqual(await first.multi().set("n", "1").incrBy("n", 4).exec(), ["OK", 5]);
    const ranking = [{ value: "b", score: 1.5 }, { value: "a", score: 2 }];
    await first.zAdd("rank", ranking);
    assert.deepEqual(await first.zRangeWithScores("rank", 0, -1), ranking);
    const popped = second.blPop("jobs", 0);
    await first.rPush("jobs", "one");
    assert.deepEqual(await popped, { key: "jobs", element: "one" });
  },

  async connect_redis() {
    const { RedisStore } = require("connect-redis");
    const client = await nodeRedis(nodes[0]);
    const store = new RedisStore({ client, ttl: 600 });
    const app = require("express")();
    app.use(require("express-session")({ store, secret: "test", resave: false, saveUninitialized: false }));
    app.get("/", ({ session }, reply) => reply.json((session.views = (session.views ?? 0) + 1)));
    app.get("/logout", ({ session }, reply) => session.destroy(() => reply.json("ended")));
    const url = await listen(createServer(app));

    const login = await fetch(url);
    assert.equal(await login.json(), 1);
    const headers = { cookie: login.headers.get("set-cookie").split(";")[0] };
    const get = async (path) => (await fetch(url + path, { headers })).json();
    assert.deepEqual([await get("/"), await get("/")], [2, 3]);
    const [id] = await store.ids();
    assert.ok((await client.ttl(`sess:${id}`)) > 0);
    assert.deepEqual([await get("/logout"), await store.length(), await get("/")], ["ended", 0, 1]);
  },

  async rate_limiter_flexible() {
    const { RateLimiterRedis } = require("rate-limiter-flexible");
    const limiters = connectAll().map(
      (storeClient) => new RateLimiterRedis({ storeClient, points: 20, duration: 600 }));
    const results = await Promise.allSettled(
      Array.from({ length: 60 }, (_, i) => limiters[i % limiters.length].consume("user")));
    assert.ifError(results.find(({ reason }) => reason instanceof Error)?.reason);
    assert.equal(results.filter(({ value }) => value).length, 20);
    const { consumedPoints, msBeforeNext } = await limiters[0].get("user");
    assert.equal(consumedPoints, 60);
    assert.ok(msBeforeNext > 0 && msBeforeNext <= 600_000);
  },

  async redlock() {
    const Redlock = require("redlock");
    const clients = connectAll();
    // The cluster is one Redlock instance, because its nodes share their keys.
    const locker = (client, retryCount) =>
      new Redlock([client], { retryCount, retryDelay: 10, retryJitter: 5 }).on("clientError", assert.ifError);
    const held = await locker(clients[0], 0).lock("lock", 100_000);
    await assert.rejects(locker(clients[1], 0).lock("lock", 100_000), { name: "LockError" });
    await held.extend(600_000);
    assert.ok((await clients[0].ttl("lock")) > 100);
    await held.unlock();
    await Promise.all(clients.map(async (client) => {
      for (let i = 0; i < 20; i++) {
        const lock = await locker(client, -1).lock("lock", 100_000);
        await client.set("count", Number(await client.get("count")) + 1);
        await lock.unlock();
      }
    }));
    assert.deepEqual(await clients[0].mget("count", "lock"), ["60", null]);
  },

  async socket_io() {
    const { Server } = require("socket.io");
    const { createAdapter } = require("@socket.io/redis-adapter");
    const sites = await Promise.all(nodes.map(async (node) => {
      const http = createServer();
      const server = new Server(http, { adapter: createAdapter(new Redis(node), new Redis(node)) });
      server.on("connection", (socket) => socket.join("room"));
      const browser = require("socket.io-client")(await listen(http), { transports: ["websocket"] });
      browser.on("double", (number, reply) => reply(2 * number));
      await once(browser, "connect");
      return { server, browser };
    }));
    const { server } = sites[0];
    // The adapter does not wait for its subscriptions.
    while ((await server.of("/").adapter.serverCount()) < sites.length) await sleep(20);

    const received = Promise.all(sites.map(({ browser }) => once(browser, "news")));
    server.to("room").emit("news", "hello");
    assert.deepEqual(await received, [["hello"], ["hello"], ["hello"]]);
    assert.deepEqual(await server.timeout(30_000).emitWithAck("double", 21), [42, 42, 42]);
    assert.deepEqual((await server.fetchSockets()).map(({ id }) => id).sort(),
      sites.map(({ browser }) => browser.id).sort());
  },

  async bullmq() {
    const { Queue, QueueEvents, Worker } = require("bullmq");
    const queue = new Queue("jobs", { connection: nodes[0] });
    const events = new QueueEvents("jobs", { connection: nodes[1], lastEventId: "0" });
    const worker = new Worker("jobs", async ({ name, data, attemptsMade }) => {
      if (attemptsMade < data.failures) throw new Error("planned failure");
      return { square: data.n ** 2, clock: Date.now(), attempts: attemptsMade + 1 }[name];
    }, { connection: nodes[2], concurrency: 2 });
    for (const part of [queue, events, worker]) part.on("error", assert.ifError);
    const completed = [];
    events.on("completed", ({ jobId }) => completed.push(Number(jobId)));
    const run = async (...job) => (await queue.add(...job)).waitUntilFinished(events);

    assert.deepEqual(await Promise.all([1, 2, 3].map((n) => run("square", { n }))), [1, 4, 9]);
    assert.equal(await run("square", { n: 4 }, { priority: 5 }), 16);
    const due = Date.now() + 500;
    assert.ok((await run("clock", {}, { delay: 500 })) >= due);
    assert.equal(await run("attempts", { failures: 2 }, { attempts: 3, backoff: 100 }), 3);
    const failed = once(events, "failed");
    await assert.rejects(run("attempts", { failures: 1 }), /planned failure/);
    assert.equal((await failed)[0].jobId, "7");
    assert.deepEqual(completed.sort(), [1, 2, 3, 4, 5, 6]);
    assert.deepEqual(await queue.getJobCounts("completed", "failed", "active", "delayed"),
      { completed: 6, failed: 1, active: 0, delayed: 0 });
  },
};

scenarios[process.argv[2]]().then(() => process.stdout.write("passed\n", () => process.exit()));
