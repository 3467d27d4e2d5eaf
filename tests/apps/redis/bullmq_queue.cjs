// BullMQ's producer and worker. queue_trial.py describes the arguments and the output.
const { setTimeout: sleep } = require("node:timers/promises");
const { Queue, Worker } = require("bullmq");

const [role, ...addresses] = process.argv.slice(2);
const sentinels = addresses.map((address) => address.split(":"))
  .map(([host, port]) => ({ host, port: Number(port) }));
const connection = { sentinels, name: "mymaster", failoverDetector: true, retryStrategy: () => 100 };
const report = (event, number) => console.log(`${event} ${number} ${Date.now() / 1000}`);
const warn = (error) => console.error(error.message);

async function produce() {
  const queues = ["live", "backlog"].map((name) => new Queue(name, { connection }).on("error", warn));
  for (let number = 0; ; number++) {
    await queues[number % 2].add("job", { number }, { removeOnComplete: true })
      .then(() => report("acknowledged", number), warn);
    await sleep(50);
  }
}

if (role === "producer") {
  produce();
} else {
  new Worker(role, async ({ data }) => report("completed", data.number),
    { connection, concurrency: 2, lockDuration: 5000, stalledInterval: 5000, runRetryDelay: 100 },
  ).on("error", warn);
}
