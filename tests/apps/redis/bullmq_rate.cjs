// Adds and runs BullMQ jobs at the same time, and prints the seconds: node bullmq_rate.cjs PORT JOBS
const assert = require("node:assert/strict");
const { Queue, Worker } = require("bullmq");
const abort = require("./abort.cjs");

const [port, jobs] = process.argv.slice(2).map(Number);
const connection = { host: "127.0.0.1", port };
const concurrency = 50;
const payload = "x".repeat(200);

async function main() {
  const queue = new Queue("jobs", { connection }).on("error", abort);
  const worker = new Worker("jobs", async ({ data }) => assert.equal(data, payload), { connection, concurrency });
  worker.on("error", abort).on("failed", (_, error) => abort(error));
  await Promise.all([queue.waitUntilReady(), worker.waitUntilReady()]);

  const completed = new Set();
  const finished = new Promise((resolve) => {
    worker.on("completed", ({ id }) => completed.add(id).size === jobs && resolve());
  });
  const start = performance.now();
  let added = 0;
  await Promise.all(Array.from({ length: concurrency }, async () => {
    while (added++ < jobs) await queue.add("job", payload, { removeOnComplete: true });
  }));
  await finished;
  process.stdout.write(`${(performance.now() - start) / 1000}\n`, () => process.exit());
}

main();
