// An ioredis client for sentinel_test.py: node sentinel_worker.cjs PORT...
// It moves jobs through a queue, and prints the number of each one that it has received.
const Redis = require("ioredis");

const sentinels = process.argv.slice(2).map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const connect = () => new Redis({ sentinels, name: "mymaster", maxRetriesPerRequest: null });

async function produce(client) {
  for (let job = 0; ; job++) {
    await client.rpush("ioredis/jobs", job);
    console.log(`sent ${job}`);
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
}

async function consume(client) {
  for (;;) {
    const job = await client.blmove("ioredis/jobs", "ioredis/done", "LEFT", "RIGHT", 0);
    console.log(`received ${job}`);
  }
}

// An error reply ends the process.
produce(connect());
consume(connect());
