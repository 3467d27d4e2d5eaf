// What the pictures mean: who hears whom, which nodes hold the same, and what has changed. Nothing
// here touches the page, so that tests can ask it.

const LATE_MS = 1500; // a node that has said nothing for this long is not there
const OUTDATED_MS = 300; // a status this old has missed a poll
const DIFFER_PICTURES = 3; // nodes are asked one after the other, so one difference means nothing
const RATE_PICTURES = 5; // a second

export const listed = (names) =>
  names.length < 2 ? names.join('') : names.slice(0, -1).join(', ') + ' and ' + names.at(-1);

// "n1 is", "n1 and n2 are"
const subject = (names) => `${listed(names)} ${names.length > 1 ? 'are' : 'is'}`;

// Groups of names that `joined` joins, directly or through others.
export function components(names, joined) {
  const left = [...names];
  const out = [];
  while (left.length > 0) {
    const side = [left.shift()];
    for (const name of side) {
      for (const other of [...left]) {
        if (!joined(name, other)) continue;
        side.push(other);
        left.splice(left.indexOf(other), 1);
      }
    }
    out.push(side.sort());
  }
  return out;
}

// Those that have a key: of the keyspaces of one cluster only that with its prefix.
export function having(key, clusters) {
  const within = clusters.filter(({ keyspace }) => keyspace && key.startsWith(keyspace));
  return within.length > 0 ? within : clusters.filter(({ keyspace }) => !keyspace);
}

export const LEVELS = ['linearizable', 'all', 'quorum', 'session', 'bounded', 'local'];
const COUNTED = ['reads', 'writes', 'refused', 'unknown'];

// A replica's progress as a version vector. The Raft log is a vector with a single entry.
function progressOf(mode, status) {
  if (mode === 'cp') return new Map([['log', status?.applied ?? 0]]);
  const entries = [...(status?.vector ?? '').matchAll(/([^\s,=]+)=(\d+)/g)];
  return new Map(entries.map(([, actor, count]) => [actor, Number(count)]));
}
const covers = (a, b) => [...b.progress].every(([actor, n]) => (a.progress.get(actor) ?? 0) >= n);

// Under load, replicas are never sampled in the same state. Two replicas keep up with each other if
// they advance and each has what the other had in the previous snapshot.
function keepUp(a, b, previous) {
  const [oldA, oldB] = [a, b].map(({ name }) => previous.find((node) => node.name === name));
  if (!oldA || !oldB || (covers(oldA, a) && covers(oldB, b))) return false;
  return covers(a, oldB) && covers(b, oldA);
}

// Peers notice a crash before LATE_MS has passed. The node's last status still claims working links
// then, which must not be mistaken for a partition.
function hasVanished(node, nodes) {
  const reaches = (from, to) =>
    from.reply?.status.peers?.some((peer) => peer.name === to.name && peer.reachable);
  const current = nodes.filter((other) => other.reply && other.silent_ms <= OUTDATED_MS);
  return node.silent_ms > OUTDATED_MS && current.some((other) => reaches(node, other)) &&
    !current.some((other) => reaches(other, node));
}

// One cluster over time, or its part in a keyspace.
export class Cluster {
  constructor(mode, keyspace = '') {
    this.mode = mode;
    this.keyspace = keyspace;
    this.title = `${mode.toUpperCase()} ${keyspace}`.trim();
    this.nodes = [];
    this.counts = new Map(); // by node: what it had counted at the last pictures, with their times
    this.first = new Map(); // by node: and at the first
    this.apart = new Map(); // by pair: pictures in which they differed, without a break
    this.wereEqual = false;
    this.sides = [];
    this.same = [];
    this.leader = '';
  }

  take(group, at) {
    const before = { sides: this.sides, same: this.same, leader: this.leader, nodes: this.nodes };
    // While no picture came, the node that serves us heard nobody.
    const deaf = at - (this.at ?? at);
    this.at = at;
    this.epoch = group.epoch;
    this.nodes = group.nodes.map((node) => this.#seen(node, at, deaf, group.nodes));
    const here = this.nodes.filter((node) => !node.silent).map((node) => node.name);
    this.sides = components(here, (a, b) => this.hears(a, b) && this.hears(b, a));
    for (const a of here) {
      for (const b of here) {
        const pair = a + ' ' + b;
        const equal = this.node(a).holds === this.node(b).holds ||
          keepUp(this.node(a), this.node(b), before.nodes);
        this.apart.set(pair, equal ? 0 : (this.apart.get(pair) ?? 0) + 1);
      }
    }
    // After a reload, a difference that was already there is not news.
    this.wereEqual ||=
        here.length > 1 && here.every((a) => here.every((b) => this.apart.get(a + ' ' + b) === 0));
    this.same = components(here, (a, b) => this.apart.get(a + ' ' + b) < DIFFER_PICTURES);
    this.leader = this.nodes.filter((node) => node.leads && !node.refuses)
      .sort((a, b) => b.status.term - a.status.term)[0]?.name ?? '';
    return before.nodes.length > 0 ? this.#news(before) : [];
  }

  node(name) {
    return this.nodes.find((node) => node.name === name);
  }
  hears(a, b) {
    return this.node(a)?.peers.get(b)?.reachable ?? false;
  }
  isCut() {
    return this.sides.length > 1;
  }

  // Microseconds since the last contact between two sides; null if they never had one.
  partitionAge() {
    const sideOf = (name) => this.sides.findIndex((side) => side.includes(name));
    const ages = this.nodes.filter((node) => !node.silent).flatMap((node) => [...node.peers.values()]
      .filter((peer) => !peer.reachable && ![-1, sideOf(node.name)].includes(sideOf(peer.name)))
      .map((peer) => peer.last_heard_ago_micros).filter((ago) => ago >= 0));
    return ages.length > 0 ? Math.min(...ages) : null;
  }

  // Keys that are on one of two nodes and not on the other, at most, for the pair that differs most;
  // null where that is not known.
  differing() {
    let most = 0;
    for (const a of this.nodes) {
      for (const peer of a.peers.values()) {
        if (peer.lacks_keys < 0) return null;
        const back = this.node(peer.name)?.peers.get(a.name)?.lacks_keys ?? 0;
        const keys = Math.max(a.status.keys, this.node(peer.name)?.status?.keys ?? 0);
        most = Math.max(most, Math.min(peer.lacks_keys + Math.max(back, 0), keys));
      }
    }
    return most;
  }

  verdict() {
    const silent = this.nodes.filter((node) => node.silent).map((node) => node.name);
    const words = silent.length > 0 ? [`${subject(silent)} not responding.`] : [];
    if (this.mode === 'cp') {
      const term = this.node(this.leader)?.status.term;
      words.push(this.leader ? `${this.leader} is leader in term ${term}.` : 'No leader.');
      const refuse = this.nodes.filter((node) => node.refuses);
      if (refuse.length > 0) {
        const { reachable, voters, quorum } = refuse[0].status;
        words.push(
          `No quorum on ${listed(refuse.map((node) => node.name))}: ` +
            `${reachable} of ${voters} voters reachable, ${quorum} needed.`);
      }
    } else if (this.isCut()) {
      const waits = this.nodes.some(({ status }) =>
        /(^|write=)(quorum|all)$/.test(status?.consistency ?? ''));
      words.push(`All sides accept writes${waits ? ' only at the level local' : ''}.`);
    }
    const lifecycles = this.nodes.filter((node) => !node.silent)
      .map((node) => ({ name: node.name, ...node.status.lifecycle }));
    const rebuilding = lifecycles.filter(({ state }) => state === 'rebuilding');
    if (lifecycles.some((node) => node.data_loss)) {
      words.push('Acknowledged writes were lost with replaced or corrupted disks.');
    } else if (rebuilding.length > 0) {
      words.push(`${subject(rebuilding.map(({ name }) => name))} rebuilding.`);
    } else if (this.same.length === 1) {
      const busy = this.nodes.some((node) => node.perSecond.writes > 0);
      const proviso = busy ? ', except for writes in flight' : '';
      words.push(`All responding replicas have ${this.#inSync()}${proviso}.`);
    } else if (this.same.length > 1 && this.mode === 'cp') {
      words.push(this.#lag());
    } else if (this.same.length > 1) {
      const keys = this.differing();
      const extent = keys ? ` on up to ${keys} ${keys === 1 ? 'key' : 'keys'}` : '';
      const sides = this.same.map((side) => side.join(' ')).join(' | ');
      words.push(`Replicas have diverged${extent}: ${sides}.`);
    }
    return words.join(' ');
  }

  // How far a responding node trails the others, or '' if it keeps up.
  lagOf(node) {
    const ahead = this.same.filter((names) => !names.includes(node.name)).flat()
      .map((name) => this.node(name));
    const count = Math.max(0, ...ahead.map((other) =>
      (this.mode === 'cp' ? other.holds - node.holds : other.peers.get(node.name)?.lacks ?? 0)));
    if (this.mode === 'cp')
      return count > 0 ? `${count} ${count === 1 ? 'entry' : 'entries'} behind` : '';
    if (count > 0) return `lacks ${count} ${count === 1 ? 'write' : 'writes'}`;
    return ahead.every((other) => covers(node, other)) ? '' : 'diverged';
  }

  #inSync() {
    return this.mode === 'cp' ? 'caught up' : 'converged';
  }

  // CP replicas apply the same log, so a lower applied index is lag, not divergence.
  #lag() {
    const applied = (names) => Math.max(...names.map((name) => this.node(name).holds));
    const newest = applied(this.same.flat());
    const behind = this.same.filter((names) => applied(names) < newest).flat().sort();
    return `${subject(behind)} behind on the Raft log.`;
  }

  #seen(node, at, deaf, nodes) {
    const status = node.reply?.status ?? null;
    const silent = status === null || node.silent_ms - deaf > LATE_MS || hasVanished(node, nodes);
    const out = {
      name: node.name || node.address, address: node.address, silent, status,
      peers: new Map((status?.peers ?? []).filter((peer) => !peer.self).map((peer) => [peer.name, peer])),
      leads: !silent && status.role === 'leader',
      refuses: !silent && this.mode === 'cp' && status.reachable < status.quorum,
      holds: this.mode === 'cp' ? status?.applied : status?.digest,
      progress: progressOf(this.mode, status),
      now: {}, total: {}, perSecond: {}, levelsPerSecond: {},
    };
    if (status === null) return out;
    const counts = { at, ...Object.fromEntries(COUNTED.map((name) => [name, status[name]])) };
    for (const level of LEVELS) counts[level] = status.requests_by_level?.[level] ?? 0;
    const past = this.counts.get(node.name) ?? [];
    const restarted = past.length > 0 && COUNTED.some((name) => counts[name] < past.at(-1)[name]);
    // Requests that a node served while it was not responding do not belong to this instant.
    const recent = restarted || this.node(node.name)?.silent ? [] : past.slice(-RATE_PICTURES);
    if (restarted || !this.first.has(node.name)) this.first.set(node.name, counts);
    this.counts.set(node.name, [...recent, counts]);
    const last = recent.at(-1) ?? counts;
    const oldest = recent[0] ?? counts;
    const seconds = Math.max((at - oldest.at) / 1000, 0.001);
    for (const name of COUNTED) {
      out.now[name] = counts[name] - last[name];
      out.total[name] = counts[name] - this.first.get(node.name)[name];
      out.perSecond[name] = (counts[name] - oldest[name]) / seconds;
    }
    for (const level of LEVELS)
      out.levelsPerSecond[level] = (counts[level] - oldest[level]) / seconds;
    return out;
  }

  // Sentences about what is not as it was.
  #news(before) {
    const was = (name) => before.nodes.find((node) => node.name === name);
    const news = [];
    const mode = this.title;
    const text = (sides) => sides.map((side) => side.join(' ')).join(' | ');
    if (text(this.sides) !== text(before.sides) && this.isCut())
      news.push(`${mode}: network partition: ${text(this.sides)}.`);
    if (!this.isCut() && before.sides.length > 1) news.push(`${mode}: the partition has healed.`);
    for (const node of this.nodes) {
      const old = was(node.name);
      if (!old?.status || !node.status) continue; // the node that serves us has only now asked it
      if (node.silent !== old.silent)
        news.push(`${mode}: ${node.name} ${node.silent ? 'stopped' : 'resumed'} responding.`);
      if (node.refuses && !old.refuses)
        news.push(`${mode}: ${node.name} lost quorum and is refusing writes.`);
      if (!node.refuses && old.refuses && !node.silent)
        news.push(`${mode}: ${node.name} regained quorum.`);
    }
    if (this.leader && this.leader !== before.leader)
      news.push(`${mode}: ${this.leader} is leader in term ${this.node(this.leader).status.term}.`);
    if (this.same.length > 1 && before.same.length === 1 && this.wereEqual) {
      const state = this.mode === 'cp' ? this.#lag() : `replicas diverged: ${text(this.same)}.`;
      news.push(`${mode}: ${state}`);
    }
    if (this.same.length === 1 && before.same.length > 1)
      news.push(`${mode}: all responding replicas have ${this.#inSync()}.`);
    return news;
  }
}

// What the lab does now, a line a kind: "100 ms delay: n1 – n2, n3 → n1; 42 s left". `told`: what
// each node has said of itself; `still`: until when nodes stand still, by name.
export function inForce(told, still, now) {
  const kinds = new Map();
  const add = (kind, where, left) => {
    if (left <= 0) return;
    const known = kinds.get(kind) ?? { where: new Set(), left: 0 };
    known.where.add(where);
    known.left = Math.max(known.left, left);
    kinds.set(kind, known);
  };
  for (const { name, at, faults } of told) {
    for (const fault of faults) {
      const left = fault.remaining_micros / 1000 - (now - at);
      if (!fault.peer) {
        add(`${fault.delay_micros / 1000} ms disk delay`, name, left);
        continue;
      }
      const kind = fault.delay_micros ? `${fault.delay_micros / 1000} ms delay`
        : fault.loss_percent ? `${fault.loss_percent}% loss`
          : fault.bits_per_second ? `${fault.bits_per_second / 1e6} Mbit/s limit` : 'Partition';
      if (fault.out) add(kind, `${name} → ${fault.peer}`, left);
      if (fault.in) add(kind, `${fault.peer} → ${name}`, left);
    }
  }
  for (const [name, until] of still) add('Paused', name, until - now);
  const back = (link) => link.split(' → ').reverse().join(' → ');
  return [...kinds].map(([kind, { where, left }]) => {
    const places = [...where].sort().filter((link) => !(where.has(back(link)) && back(link) < link));
    const text = places.map((link) => (where.has(back(link)) ? link.replace('→', '–') : link)).join(', ');
    const isPermanent = left > 86_400_000; // as in LabFault::is_permanent()
    return `${kind}: ${text}${isPermanent ? '' : `; ${Math.ceil(left / 1000)} s left`}`;
  });
}

// "3.1 ms", "4.1 s"
export function duration(micros) {
  if (micros < 1000) return `${Math.round(micros)} µs`;
  return micros < 1e6 ? `${(micros / 1000).toFixed(1)} ms` : `${(micros / 1e6).toFixed(1)} s`;
}
