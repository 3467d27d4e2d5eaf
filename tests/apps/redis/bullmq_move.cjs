// A BullMQ application that moves between servers: node bullmq_move.cjs PORT [+QUEUE | QUEUE]...
// +QUEUE fills a queue with waiting, delayed and failed jobs. QUEUE runs each of its jobs.
const assert = require("node:assert/strict");
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");
const abort = require("./abort.cjs");

const [port, ...steps] = process.argv.slice(2);
const connection = { host: "127.0.0.1", port: Number(port) };
const counts = { waiting: 150, prioritized: 5, delayed: 5, failed: 5 };
const delay = 3_600_000;
const jobsOf = (name) => Array.from({ length: counts[name] }, (_, n) => ({
  name, data: `${name} ${n}`.padEnd(n ? 200 : 100_000, "."),
  opts: { prioritized: { priority: 9 - n }, delayed: { delay } }[name],
}));

async function work(queue, processor) {
  const worker = new Worker(queue.name, processor, { connection }).on("error", abort);
  while (await queue.getJobCountByTypes("waiting", "prioritized", "active")) await sleep(50);
  await worker.close();
}

async function fill(queue) {
  await queue.addBulk(jobsOf("failed"));
  await work(queue, () => Promise.reject(new Error("planned failure")));
  await queue.addBulk(["waiting", "prioritized", "delayed"].flatMap(jobsOf));
}

async function finish(queue) {
  for (const [state, count] of Object.entries(counts)) assert.equal(await queue.getJobCountByTypes(state), count);
  const ran = [];
  const record = async ({ data }) => void ran.push(data);
  const dataOf = (name) => jobsOf(name).map(({ data }) => data);
  await work(queue, record);
  assert.deepEqual(ran.splice(0), [...dataOf("waiting"), ...dataOf("prioritized").reverse()]);
  for (const job of await queue.getFailed()) {
    assert.equal(job.failedReason, "planned failure");
    await job.retry();
  }
  await queue.promoteJobs();
  await work(queue, record);
  assert.deepEqual(ran.sort(), ["delayed", "failed"].flatMap(dataOf));
  assert.equal(Number((await queue.add("next", "")).id), (await queue.getCompletedCount()) + 1);
}

(async () => {
  for (const step of steps) {
    await (step.startsWith("+") ? fill : finish)(new Queue(step.replace("+", ""), { connection }));
  }
  process.stdout.write("passed\n", () => process.exit());
})();
