// The dashboard in a real browser, on real nodes: node tests/web/dashboard.mjs PROGRAM [DIRECTORY].
// Leaves pictures of it in DIRECTORY. Its modules are looked for in NODE_PATH.
// ONLY=REGEX selects tests by name.
import { deepStrictEqual } from 'node:assert';
import { execFileSync, execSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, readdirSync, rmSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import http from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

const [program, pictures] = process.argv.slice(2);
const executablePath = execSync('command -v chromium || true').toString().trim();
let chromium, axe;
try {
  const require = createRequire(process.env.NODE_PATH + '/');
  ({ chromium } = require('playwright-core'));
  axe = readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');
} catch {}
if (!axe || !executablePath) {
  console.log(`skipped: ${axe ? 'no chromium' : 'playwright-core or axe-core is not in NODE_PATH'}\n0 passed, 0 failed, 1 skipped`);
  process.exit(0);
}

let passed = 0;
let failed = 0;
async function test(name, run) {
  if (!new RegExp(process.env.ONLY ?? '').test(name)) return;
  try {
    await run();
    ++passed;
  } catch (error) {
    ++failed;
    console.log(`FAILED: ${name}\n${error.stack}`);
  }
  // Pages that stay open go on drawing and asking.
  await Promise.all(browser.contexts().map((context) => context.close()));
}
function check(holds, what) {
  if (!holds) throw new Error(what);
}

// The first match in what a program says.
const saidBy = (child, wanted) => new Promise((found, missing) => {
  let said = '';
  child.stdout.on('data', (text) => {
    said += text;
    const at = said.match(wanted);
    if (at) found(at[0]);
  });
  child.on('exit', () => missing(new Error(`it ended: ${said}`)));
});
const demo = spawn(program, ['demo'], { stdio: ['pipe', 'pipe', 'inherit'] });
const url = await saidBy(demo, /http:\S+#token=\S+/);
const origin = new URL(url).origin;
const browser = await chromium.launch({
  executablePath,
  args: ['--disable-background-networking', '--disable-component-update', '--disable-sync', '--no-first-run', '--disable-quic'],
});

async function open(address, options = {}, groups = 2) {
  const page = await (await browser.newContext({ viewport: { width: 1200, height: 1230 }, ...options })).newPage();
  page.troubles = [];
  page.on('pageerror', (error) => page.troubles.push(error.message));
  page.on('console', (message) => {
    if (/Content.Security.Policy/.test(message.text())) page.troubles.push(message.text());
  });
  page.on('request', (request) => {
    const own = request.url().startsWith(new URL('.', address).href);
    if (!own) page.troubles.push(`asked for ${request.url()}`);
  });
  await page.goto(address);
  await page.locator('.group').nth(groups - 1).waitFor();
  return page;
}
// Waits for a text, as a reader would.
async function sees(page, where, text) {
  try {
    await page.locator(where).filter({ hasText: text }).first().waitFor({ timeout: 20000 });
  } catch (cause) {
    const shown = (await page.locator(where).allInnerTexts()).join(' | ').slice(0, 1000);
    throw new Error(`${where} does not show ${text}, but: ${shown}`, { cause });
  }
}
const write = async (page, node, value) => {
  await page.locator('#value').fill(value);
  await page.getByRole('button', { name: `Write to ${node}` }).click();
};
const card = (node) => `.answer:has(h3:text("${node}"))`;
const nodeRow = (node) => `#nodes tr:has(td:text-is("${node}"))`;
const reportIn = (directory) =>
  join(directory, readdirSync(directory).find((name) => name.endsWith('.html')));
async function kv(mode, request) {
  const reply = await fetch(`${origin}/api/v1/at/${mode}/n1/kv`,
    { method: 'POST', body: JSON.stringify(request) });
  check(reply.ok, await reply.text());
}
async function listKeys(page, prefix, status) {
  await page.getByLabel('Prefix').fill(prefix);
  await page.getByRole('button', { name: 'List keys' }).click();
  return listedKeys(page, status);
}
async function listedKeys(page, status) {
  await sees(page, '#browser [role=status]', status);
  return page.locator('#browser li span').allTextContents();
}
async function freeAddresses(count) {
  const servers = Array.from({ length: count }, () => http.createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const addresses = servers.map((server) => `127.0.0.1:${server.address().port}`);
  await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))));
  return addresses;
}
async function logIn(page, user, password) {
  await page.getByLabel('User').fill(user);
  await page.getByLabel('Password').fill(password);
  await page.getByRole('button', { name: 'Log in' }).click();
  await page.locator('#login').waitFor({ state: 'hidden' });
}
async function checkPhoneLayout(page) {
  const width = await page.evaluate(() => document.documentElement.scrollWidth);
  check(width <= 390, `${width} px wide`);
  await page.evaluate(axe);
  const { violations } = await page.evaluate(() => window.axe.run());
  deepStrictEqual(violations.map(({ id, nodes }) => [id, nodes[0].html]), []);
}

await test('a partition: CP refuses on the small side, AP has two values, and then they agree', async () => {
  const page = await open(url);
  await write(page, 'CP n2', 'before');
  await sees(page, card('CP n1'), 'before');
  await page.evaluate(() => scrollTo(0, 0));
  // One draws a line above n2 and n3, below n1.
  const ring = await page.locator('svg.ring').first().boundingBox();
  const height = ring.y + ring.height * 0.5;
  await page.mouse.move(ring.x + 20, height);
  await page.mouse.down();
  await page.mouse.move(ring.x + ring.width - 20, height, { steps: 5 });
  await page.mouse.up();
  await sees(page, '#banner.cut', 'n1 | n2 n3');
  await sees(page, '.group', /No quorum on n1: 1 of 3 voters reachable, 2 needed/);
  await sees(page, card('CP n1') + ' .held', 'read refused: no quorum');
  await sees(page, card('CP n1') + ' .hint', 'stored: before');
  await write(page, 'CP n1', 'mine');
  await sees(page, card('CP n1') + ' [role=status]', 'refused: no quorum');
  await write(page, 'AP n1', 'mine');
  await write(page, 'AP n2', 'theirs');
  await sees(page, card('AP n1') + ' .held', 'mine');
  await sees(page, card('AP n3') + ' .held', 'theirs');
  await sees(page, card('AP n2'), 'would win as the last writer');
  check(!(await page.locator(card('AP n1')).textContent()).includes('would win'), 'an older value would win');
  await sees(page, '.group', /Replicas have diverged on up to \d+ keys?: n1 \| n2 n3/);
  const cpVerdict = '.group:nth-child(1) .verdict';
  await sees(page, cpVerdict, /n[23] is leader in term/);
  await write(page, 'CP n2', 'theirs');
  await sees(page, card('CP n3') + ' .held', 'theirs');
  await sees(page, cpVerdict, 'n1 is behind on the Raft log.');
  const cpEvents = await page.locator('#story li').filter({ hasText: 'CP: ' }).allTextContents();
  const cpText = [await page.locator(cpVerdict).textContent(), ...cpEvents].join('\n');
  check(!/diverged|converged/.test(cpText), `CP lag is described as divergence: ${cpText}`);
  await sees(page, '#nodes thead', /Write p50\s*Write p99\s*Read p50\s*Read p99/);
  await sees(page, '#levels tr:has(td:text-is("CP"))', /^CPlinearizable[\d.,k ]+\/s \(\d/);
  await sees(page, '#levels tr:has(td:text-is("AP"))', /^APlocal–{5}[\d.,k ]+\/s \(\d/);
  await sees(page, nodeRow('CP n1'), /no quorum\d+ entr(y|ies) behind/);
  await sees(page, nodeRow('AP n1'), /lacks \d+ write/);
  const hidden = await page.locator('#nodes .scroll').evaluate((box) => box.scrollWidth - box.clientWidth);
  check(hidden <= 0, `the node table is cut off by ${hidden} px`);
  const age = async (tab) => Number((await tab.locator('#banner.cut').textContent()).match(/for (\d+) s/)[1]);
  await sees(page, '#banner.cut', /for ([3-9]|\d\d+) s/);
  const [before, later] = [await age(page), await open(url)];
  check(await age(later) >= before - 1, 'a new tab counts the partition from its own start');
  await later.close();
  await page.getByLabel('Node to read from').selectOption({ label: 'CP n1' });
  deepStrictEqual(await listKeys(page, 'greet', 'may be stale'), ['greeting']);
  if (pictures) await page.screenshot({ path: `${pictures}/dashboard.png` });
  await page.getByRole('button', { name: 'Heal' }).click();
  await sees(page, '#banner:not(.cut)', 'No partition');
  await sees(page, '#story', 'AP: all responding replicas have converged');
  await sees(page, '#story', 'CP: all responding replicas have caught up');
  await sees(page, card('AP n1') + ' .held', 'theirs');
  await sees(page, card('AP n1'), 'lost in conflict: mine');
  await sees(page, '.books .lost', /lost\s*\d+/);
  const books = await page.locator('.books dd').allTextContents();
  const [sum, ...parts] = books.map(Number);
  check(sum > 0 && sum === parts.reduce((a, b) => a + b), `the books do not add up: ${books}`);

  // The charts and the events survive a reload.
  await page.getByLabel('Time range').selectOption('300');
  const chartStart = () => page.locator('.plot').first().getAttribute('aria-label');
  const eventLines = () => page.locator('#story li').allTextContents();
  const [start, events] = [await chartStart(), await eventLines()];
  await page.reload();
  deepStrictEqual(await chartStart(), start);
  deepStrictEqual((await eventLines()).slice(-events.length), events);
  await sees(page, '.dygraph-axis-label-x', /^\d\d:\d\d:\d\d$/);
  check(page.troubles.length === 0, page.troubles.join('\n'));
});

await test('the charts and the node table show measurements', async () => {
  const page = await open(url);
  for (const mode of ['CP', 'AP']) {
    await sees(page, '.series li', new RegExp(`${mode} writes [1-9]`));
    for (const chart of ['Write latency', 'Read latency'])
      await sees(page, `figure:has-text("${chart}") li`, new RegExp(`${mode} p50 [1-9]`));
    // Disk, memory, uptime and version.
    await sees(page, nodeRow(`${mode} n2`), /\d [kM]B[\d.]+ MB[\d.]+ (s|min)\d+\.\d+\.\d+/);
  }
});

await test('the model: rates, gaps, lag under load and byte escapes', async () => {
  const page = await open(url);
  const result = await page.evaluate(async () => {
    const { Cluster } = await import('./web/model.js');
    const { Timeline } = await import('./web/timeline.js');
    const { escapeBytes, prefixEnd, unescapeBytes } = await import('./web/bytes.js');
    // Each node accepts 10 writes per snapshot. n2 has applied trailing(i) of the 10 * i of n1.
    const run = (mode, trailing) => {
      const [cluster, timeline] = [new Cluster(mode), new Timeline()];
      for (const i of [0, 1, 2, 3, 4, 5, 50]) {
        const nodes = [10 * i, trailing(i)].map((applied, n) => ({
          name: `n${n + 1}`, silent_ms: 0, reply: { status: {
            applied, digest: applied, vector: `n1:1=${applied}`, writes: 10 * i, reads: 0,
            refused: 0, unknown: 0, write_p99_micros: 100 + n, read_p99_micros: -1 } } }));
        cluster.take({ nodes }, 1e6 + 200 * i);
        timeline.take([cluster], 1e6 + 200 * i);
      }
      return { lag: cluster.nodes.map((node) => cluster.lagOf(node)), ...timeline.state };
    };
    const pairs = Array.from({ length: 0x4000 }, (_, i) =>
      String.fromCharCode(0xc0 + (i >> 8), i & 0xff)).join('');
    return {
      busy: ['cp', 'ap'].map((mode) => run(mode, (i) => Math.max(0, 10 * i - 3)).lag),
      stuck: ['cp', 'ap'].map((mode) => run(mode, () => 0).lag),
      samples: run('cp', () => 0).samples.map(({ groups: { CP } }) =>
        (CP ? [CP.writes, CP.write_p99, CP.read_p99] : 'gap')),
      roundTrip: unescapeBytes(escapeBytes(pairs)) === pairs,
      escaped: escapeBytes('\xef\xbb\xbf\xc3\xa9\\\n\xe2\x80\xae'),
      ends: ['a', 'a\xff', '\xff', ''].map(prefixEnd),
    };
  });
  deepStrictEqual(result, {
    busy: [['', ''], ['', '']],
    stuck: [['', '500 entries behind'], ['', 'diverged']],
    samples: ['gap', [100, 101, null], 'gap'],
    roundTrip: true,
    escaped: String.raw`\xef\xbb\xbfé\\\x0a\xe2\x80\xae`,
    ends: ['b', 'b', '', ''],
  });
});

await test('the model: a bandwidth limit is no partition, and a permanent fault has no countdown', async () => {
  const page = await open(url);
  const lines = await page.evaluate(async () => {
    const { inForce } = await import('./web/model.js');
    const link = { peer: 'n2', in: false, out: true };
    const faults = [{ ...link, bits_per_second: 2.5e6, remaining_micros: 9e6 },
      { ...link, delay_micros: 40000, remaining_micros: 3.6e12 }];
    return inForce([{ name: 'n1', at: 0, faults }], new Map(), 0);
  });
  deepStrictEqual(lines, ['2.5 Mbit/s limit: n1 → n2; 9 s left', '40 ms delay: n1 → n2']);
});

await test('the model: a killed leader is neither the leader nor a partition', async () => {
  const page = await open(url);
  const seen = await page.evaluate(async () => {
    const { Cluster } = await import('./web/model.js');
    const names = ['n1', 'n2', 'n3'];
    return [600, 5000].map((silence) => {
      const cluster = new Cluster('cp');
      cluster.take({ nodes: names.map((name, i) => ({
        name, silent_ms: i === 0 ? silence : 0, reply: { status: {
          role: i < 2 ? 'leader' : 'follower', term: i === 0 ? 1 : 2,
          peers: names.map((peer, j) =>
            ({ name: peer, self: i === j, reachable: i === 0 || j > 0 })) } } })) }, 0);
      return [cluster.leader, cluster.isCut(), cluster.node('n1').silent];
    });
  });
  deepStrictEqual(seen, [['n2', false, true], ['n2', false, true]]);
});

await test('the key browser pages through binary keys and shows each data type', async () => {
  const page = await open(url);
  const bytes = Array.from({ length: 20 }, (_, i) => 0xec + i);
  const base64 = (...values) => ({ base64: Buffer.from(values).toString('base64') });
  const typed = [
    [['hset', 't/hash', '<b>', 'v'], /^<b>: v$/], [['sadd', 't/set', 'm'], /^m$/],
    [['zadd', 't/zset', '1.5', 'm'], /^m: 1.5$/], [['incrby', 't/count', '7'], /^7\s/],
    [['json.set', 't/json', '$', '{"a":1}'], '{"a":1}'], [['pfadd', 't/hll', 'a', 'b'], 'about 2'],
    [['max.set', 't/max', '9'], /^MAX.GET: 9$/], [['mv.set', 't/mv', 'x'], /^MV.GET: .*x$/],
    [['bounded.add', 't/stock', '5'], /^BOUNDED.GET: 5/]];
  for (const mode of ['cp', 'ap']) {
    await page.getByLabel('Node to read from').selectOption({ label: `${mode.toUpperCase()} n1` });
    await kv(mode, { op: 'txn', in_order: true, success: [
      ...bytes.map((byte) => ({ op: 'put', key: base64(0x62, 0, byte), value: base64(byte, 0) })),
      ...typed.map(([args]) => ({ op: 'command', args }))] });
    const first = await listKeys(page, 'b\\x00', 'Keys 1 to 15');
    await page.locator('#next').click();
    deepStrictEqual([...first, ...await listedKeys(page, 'Keys 16 to 20')],
      bytes.map((byte) => `b\\x00\\x${byte.toString(16)}`));
    check(await page.locator('#next').isDisabled(), 'a page follows the last one');
    await page.locator('#browser li button').last().click();
    await sees(page, '#browser pre', /^\\xff\\x00\s+2 bytes/);
    await page.locator('#previous').click();
    deepStrictEqual(await listedKeys(page, 'Keys 1 to 15'), first);
    await listKeys(page, 't/', `Keys 1 to ${typed.length}.`);
    for (const [[, key], content] of typed) {
      await page.locator('#browser li button', { hasText: key }).dispatchEvent('click');
      await sees(page, '#browser pre', content);
    }
  }
  await listKeys(page, '\\q', 'Invalid escape');
  await listKeys(page, 'absent', 'No keys.');
  deepStrictEqual(page.troubles, []);
});

await test('the dashboard works under the path prefix of a proxy, and reconnects', async () => {
  const proxy = http.createServer((request, response) => {
    if (!request.url.startsWith('/capstan/')) return response.writeHead(404).end();
    const upstream = http.request(origin + request.url.slice('/capstan'.length),
      { method: request.method, headers: request.headers, agent: false },
      (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers)));
    request.pipe(upstream).on('error', () => response.destroy());
    response.on('close', () => upstream.destroy());
  }).unref();
  await new Promise((listening) => proxy.listen(0, '127.0.0.1', listening));
  const page = await open(`http://127.0.0.1:${proxy.address().port}/capstan/${new URL(url).hash}`);
  await write(page, 'AP n1', 'by proxy');
  await sees(page, card('AP n2') + ' .held', 'by proxy');
  const { port } = proxy.address();
  proxy.close();
  proxy.closeAllConnections();
  await sees(page, '#banner', 'Reconnecting');
  proxy.listen(port, '127.0.0.1');
  await sees(page, '#banner', 'No partition');
  deepStrictEqual(page.troubles, []);
});

await test('links are slow or lossy, a node stands still, one is killed: all for a time that is shown', async () => {
  const page = await open(url);
  await page.locator('#others').waitFor();
  const begin = async (fault, where, amount) => {
    await page.locator('#fault').selectOption({ label: fault });
    await page.locator('#where').selectOption({ label: where });
    if (amount) await page.locator('#amount').fill(String(amount));
    await page.getByRole('button', { name: 'Start', exact: true }).click();
  };
  await begin('network delay', 'n1 – n2', 30);
  await sees(page, '#in-force li', /^30 ms delay: n1 – n2; \d+ s left$/);
  await begin('message loss', 'n3 → n1', 10);
  await sees(page, '#in-force li', /^10% loss: n3 → n1; \d+ s left$/);
  await begin('slow disk', 'n2', 50);
  await sees(page, '#in-force li', /^50 ms disk delay: n2; \d+ s left$/);
  await page.getByRole('button', { name: 'Heal' }).click();
  await page.locator('#in-force:empty').waitFor({ state: 'attached' });
  await begin('kill a node', 'n3');
  await begin('pause a node', 'n2', 4);
  await sees(page, '#in-force li', /^Paused: n2; \d s left$/);
  for (const node of ['CP: n2', 'CP: n3', 'AP: n2', 'AP: n3']) {
    await sees(page, '#story', `${node} stopped responding.`);
    await sees(page, '#story', `${node} resumed responding.`);
  }
  check(page.troubles.length === 0, page.troubles.join('\n'));
});

await test('a load of writes begins and ends with a button', async () => {
  const page = await open(url);
  await page.locator('#key').fill('load/1/count');
  await page.locator('#load select').selectOption('counters');
  await page.getByRole('button', { name: 'Start load', exact: true }).click();
  for (const node of ['CP n1', 'AP n1']) await sees(page, card(node) + ' .held', /^[1-9]\d*$/);
  await page.getByRole('button', { name: 'Stop load' }).click();
  await page.getByRole('button', { name: 'Start load', exact: true }).waitFor();
});

await test('everything can be done with the keyboard', async () => {
  const page = await open(url);
  const reach = async (name) => {
    for (let i = 0; i < 60; ++i) {
      await page.keyboard.press('Tab');
      const at = await page.evaluate(() => document.activeElement.getAttribute('aria-label') ?? document.activeElement.textContent);
      if (at === name) return;
    }
    throw new Error(`Tab does not reach ${name}`);
  };
  await page.locator('#lab').waitFor();
  await reach('n3');
  await page.keyboard.press('Space');
  await reach('Partition');
  await page.keyboard.press('Enter');
  await sees(page, '#banner.cut', 'n1 n3 | n2');
  await reach('Heal');
  await page.keyboard.press('Enter');
  await sees(page, '#banner:not(.cut)', 'No partition');
  await reach('Start');
  await page.keyboard.press('Enter');
  await sees(page, '#in-force li', '100 ms delay: n1 – n2');
  await reach('Write to AP n3');
  await page.getByRole('button', { name: 'Heal' }).click();
});

await test('who has no token may look, and not cut', async () => {
  const page = await open(origin);
  await sees(page, '#banner', 'No partition');
  for (const form of ['#lab', '#others']) check(!(await page.locator(form).isVisible()), `${form} is there`);
  const answer = await page.evaluate(() =>
    fetch('/api/v1/at/cp/n1/lab', { method: 'POST', body: '{"op":"heal"}' }).then((reply) => reply.json()));
  check(answer.reason === 'not_lab', JSON.stringify(answer));
});

await test('where users are enabled the page asks who looks', async () => {
  const cp = (...words) => execFileSync(program, [...words, `--endpoints=${new URL(origin).host}`]);
  for (const words of [['user', 'add', 'root:sesame'], ['user', 'grant', 'root', 'root'], ['auth', 'enable']]) cp(...words);
  const page = await open(url);
  await sees(page, card('CP n1'), /user/);
  await page.getByLabel('User').fill('root');
  await page.getByLabel('Password').fill('wrong');
  await page.getByRole('button', { name: 'Log in' }).click();
  await sees(page, '#login output', 'CP: ');
  await logIn(page, 'root', 'sesame');
  await write(page, 'CP n3', 'by root');
  await sees(page, card('CP n2') + ' .held', 'by root');

  // A user with overlapping permissions sees each readable key once, also in an AP keyspace.
  for (const command of ['keyspace create p/b --mode=ap', 'put p/a1 1', 'put p/a2 1', 'put p/b1 1',
    'redis sadd p/a3 x', 'redis hset p/b2 f v', 'redis sadd p/e x',
    'put p/c 1', 'put p/d 1', 'role add some', 'role grant some read p/a --prefix',
    'role grant some readwrite p/a2 p/c', 'role grant some write p/c', 'role grant some read p/d',
    'user add ann:secret', 'user grant ann some']) cp(...command.split(' '), '--user=root:sesame');
  await page.getByRole('button', { name: 'Log out' }).click();
  await logIn(page, 'ann', 'secret');
  deepStrictEqual(await listedKeys(page, 'keys that you may read'),
    ['p/a1', 'p/a2', 'p/a3', 'p/b1', 'p/b2', 'p/d']);
  deepStrictEqual(await listKeys(page, 'p/c', 'No keys.'), []);
  cp('auth', 'disable', '--user=root:sesame');
});

for (const mode of ['cp', 'ap']) {
  await test(`one login covers all keyspaces of a cluster in ${mode} mode`, async () => {
    const directory = mkdtempSync(join(tmpdir(), 'keyspaces-'));
    const [address, peer] = await freeAddresses(2);
    const server = spawn(program, ['serve', '--name=n1', `--mode=${mode}`,
      `--data-dir=${directory}`,
      `--listen-client-urls=http://${address}`, `--advertise-client-urls=http://${address}`,
      `--listen-peer-urls=http://${peer}`, `--initial-advertise-peer-urls=http://${peer}`,
      `--initial-cluster=n1=http://${peer}`], { stdio: 'ignore' });
    const exited = new Promise((ended) => server.on('exit', ended));
    try {
      const ready = () => fetch(`http://${address}/readyz`).then(({ ok }) => ok, () => false);
      for (let i = 0; i < 400 && !(await ready()); ++i) await delay(50);
      const more = Array.from({ length: 9 }, (_, i) => `more${i}/`);
      for (const command of [...more.map((prefix) => `keyspace create ${prefix} --mode=ap`),
        'keyspace create a/ --mode=ap', 'keyspace create c/ --mode=cp',
        'put a/k in-a/k', 'put c/k in-c/k', 'put k in-k', 'user add root:sesame',
        'user grant root root', 'auth enable'])
        execFileSync(program, [...command.split(' '), `--endpoints=${address}`]);
      const page = await open(`http://${address}/`, {}, 1);
      await logIn(page, 'root', 'sesame');
      for (const prefix of ['a/', ...more])
        await page.locator(nodeRow(`AP ${prefix} n1`)).waitFor();
      await page.locator(nodeRow(mode === 'ap' ? 'CP c/ n1' : 'CP n1')).waitFor();
      await sees(page, '.group', /is leader in term/);
      const keys = await listedKeys(page, 'Keys 1 to 3');
      deepStrictEqual(keys, ['a/k', 'c/k', 'k']);
      for (const key of keys) {
        await page.locator(`#browser li span:text-is("${key}")`).click();
        await sees(page, '#browser pre', `in-${key}`);
        await page.locator('#key').fill(key);
        await sees(page, '.held', `in-${key}`);
      }
      check(await page.locator('#login').isHidden(), 'the page asks for a second login');
      deepStrictEqual(page.troubles, []);
    } finally {
      server.kill();
      await exited;
      rmSync(directory, { recursive: true });
    }
  });
}

await test('a key and a value that are markup are text', async () => {
  const page = await open(url);
  const markup = '<script>alert(1)</script><img src=x onerror=alert(2)>';
  page.on('dialog', () => page.troubles.push('a script of the data ran'));
  await page.locator('#key').fill(markup);
  await write(page, 'AP n1', markup);
  await sees(page, card('AP n2') + ' .held', markup);
  check(page.troubles.length === 0, page.troubles.join('\n'));
});

await test('a phone: nothing is cut off; nothing is out of reach of a screen reader', async () => {
  for (const colorScheme of ['light', 'dark']) {
    const page = await open(url, { viewport: { width: 390, height: 800 }, colorScheme });
    await sees(page, '.group', /is leader in term/);
    await checkPhoneLayout(page);
  }
});

// As a ratio inside this run: the machine may be slow, but not by them.
await test('50 who look do not hold up the node', async () => {
  const ask = (path) => new Promise((done, fail) =>
    http.get(origin + path, (reply) => reply.resume().on('end', () => done(reply.statusCode))).on('error', fail));
  const median = async () => {
    const times = [];
    for (let i = 0; i < 101; ++i) {
      const begin = performance.now();
      check((await ask('/livez')) === 200, 'not live');
      times.push(performance.now() - begin);
    }
    return times.sort((a, b) => a - b)[50];
  };
  const alone = await median();
  let heard = 0;
  const viewers = await Promise.all(Array.from({ length: 50 }, () => new Promise((done, fail) =>
    http.get(origin + '/api/v1/events', (reply) => {
      reply.once('data', () => ++heard && done(reply));
      reply.resume();
    }).on('error', fail))));
  const watched = await median();
  viewers.forEach((viewer) => viewer.destroy());
  check(heard === 50, `${heard} of 50 got a picture`);
  check(watched < 20 * alone + 20, `/livez took ${watched} ms with 50 who look, ${alone} ms alone`);
});

await test('the report: from a file, every plot without scripts, and with them the run again', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'report-'));
  execFileSync(program, ['compare', '--quick', `--out=${directory}`]);
  const address = `file://${reportIn(directory)}`;
  const still = await (await browser.newContext({ javaScriptEnabled: false })).newPage();
  await still.goto(address);
  const plots = await still.locator('figure').count();
  check(plots === 13, `${plots} plots`);
  const page = await (await browser.newContext({ viewport: { width: 1440, height: 900 } })).newPage();
  const troubles = [];
  page.on('pageerror', (error) => troubles.push(error.message));
  page.on('request', (request) => request.url() === address || troubles.push(`asked for ${request.url()}`));
  await page.goto(address);
  deepStrictEqual(await page.locator('header .headlines .card').count(), 5);
  // Warnings about an overloaded machine may push the chart down.
  await page.locator('.warning').evaluateAll((all) => all.forEach((one) => one.remove()));
  const lead = await page.locator('header figure').boundingBox();
  check(lead.y + lead.height <= 900, `the first chart ends at ${lead.y + lead.height} px`);
  if (pictures) await page.screenshot({ path: `${pictures}/report.png` });
  await page.getByRole('link', { name: 'Playback' }).click();
  await page.locator('#playback:target').waitFor();
  const moment = page.getByRole('slider', { name: 'Playback position' });
  await sees(page, '.group', /No quorum on n1: 1 of 3 voters reachable/);
  await moment.fill('0');
  await sees(page, '.group', /n\d is leader in term/);
  await moment.fill(await moment.getAttribute('max'));
  await sees(page, '.group', /All responding replicas have (caught up|converged)/);
  check(troubles.length === 0, troubles.join('\n'));
  await page.setViewportSize({ width: 390, height: 800 });
  await checkPhoneLayout(page);
  check(statSync(reportIn(directory)).size < 400e3, 'larger than 400 KB');
  rmSync(directory, { recursive: true });
});

await test('keys of both modes in one cluster: each half live and in the report', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'mixed-'));
  const mixed = ['compare', '--mixed', '--rate=20', `--out=${directory}`];
  // The test starts the partition itself, because a slow browser can miss a timed one.
  const compare = spawn(program, [...mixed, '--scenario=none', '--duration=10m']);
  const over = once(compare, 'exit');
  const [bank, likes] = ['.group:nth-child(1)', '.group:nth-child(2)'];
  try {
    const address = await saidBy(compare, /http:\S+(?=\s[^]*load:)/);
    const live = await open(address);
    await sees(live, `${likes} h2`, 'AP likes/');
    execFileSync(program, ['lab', 'cut', 'n1', '--for=5m', `--endpoints=${new URL(address).host}`]);
    await sees(live, `${bank} .verdict`, /No quorum on n1: 1 of 3 voters reachable/);
    await sees(live, `${likes} .verdict`,
      /All sides accept writes\. Replicas have diverged on up to \d+ keys?/);
    for (const [key, mode, other] of [['likes/k1', 'AP', 'CP'], ['bank/k1', 'CP', 'AP']]) {
      await live.locator('#key').fill(key);
      await live.locator(card(`${mode} n1`)).waitFor();
      const twice = (await live.locator(card(`${other} n1`)).count()) > 0;
      check(!twice, `${key} is in ${other} mode, too`);
    }
    check(live.troubles.length === 0, live.troubles.join('\n'));
    await live.close();
  } finally {
    compare.kill('SIGINT');
    await over;
  }
  execFileSync(program, mixed);
  const report = await (await browser.newContext()).newPage();
  await report.goto(`file://${reportIn(directory)}`);
  await sees(report, bank, /No quorum on n1: 1 of 3 voters reachable/);
  await sees(report, likes, 'All sides accept writes.');
  rmSync(directory, { recursive: true });
});

await browser.close();
demo.stdin.end('quit\n');
await new Promise((ended) => demo.on('exit', ended));
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
