// npm's ioredis, as people use it, against whatever speaks Redis's protocol: a store that holds nothing
// yet. Says what it saw.
//
//     redis_walk.js PORT
const Redis = require('ioredis');

const say = (...words) => console.log(words.map((w) => JSON.stringify(w)).join(' '));

async function walk(redis) {
  say('set', await redis.set('k', 'v'), await redis.get('k'), await redis.get('none'));
  say('bytes', (await redis.getBuffer('k')).equals(Buffer.from('v')));
  const all = await redis.pipeline().incr('n').incrby('n', 9).get('n').get('k').exec();
  say('pipeline', all);
  say('multi', await redis.multi().sadd('s', 'a', 'b').scard('s').hset('h', { x: 1, y: 2 }).exec());
  say('hash', await redis.hgetall('h'), await redis.hincrby('h', 'x', 4));
  say('sorted', await redis.zadd('z', 1, 'one', 2.5, 'more'), await redis.zrange('z', 0, -1, 'WITHSCORES'));
  const many = Array.from({ length: 2500 }, (_, i) => [`p:${i}`, i]);
  await redis.mset(new Map(many));
  const found = new Set();
  for await (const keys of redis.scanStream({ match: 'p:*', count: 500 })) {
    keys.forEach((key) => found.add(key));
  }
  say('scan', found.size, (await redis.mget(many.map(([key]) => key))).length);
  // Everything at once: ioredis sends it without waiting.
  const gets = await Promise.all(many.map(([key]) => redis.get(key)));
  say('at once', gets.every((value, i) => value === String(i)));
  say('gone', await redis.del('k', 's', 'none'), await redis.exists('h', 's'));
  say('wrong', await redis.call('NONSENSE').catch((e) => `${e.name}: ${e.message}`));
  say('heard', await listen(redis));
  say('quit', await redis.quit());
}

// What becomes of a key, on a connection of its own.
async function listen(redis) {
  const listener = redis.duplicate();
  const heard = new Promise((done) => {
    const all = [];
    listener.on('pmessage', (pattern, channel, text) => {
      all.push([channel, text]);
      if (text === 'del') done(all);
    });
  });
  await redis.config('SET', 'notify-keyspace-events', 'KEA');
  await listener.psubscribe('__keyspace@0__:io*');
  await redis.set('io', 1);
  await redis.incr('io');
  await redis.del('io');
  const all = await heard;
  await listener.quit();
  return all;
}

const redis = new Redis({ port: Number(process.argv[2]), host: '127.0.0.1', maxRetriesPerRequest: 2 });
walk(redis).catch((e) => {
  say('failed', String(e));
  process.exit(1);
});
