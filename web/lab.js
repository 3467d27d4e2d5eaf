// Orders to the lab. What a link suffers is told to the nodes at its ends, of every cluster alike, and
// ends by itself after a minute.
import { element } from './dom.js';
import { inForce } from './model.js';
import { recall, remember } from './session.js';

const FOR_MICROS = 60e6;
const INTERVAL_MS = 1000;

// What else can be done than cut. `order` is for a node that is hit: with its name, and the peers
// whom its frames are to reach so.
const FAULTS = {
  delay: { unit: 'ms', usual: 100, most: 249, order: (to, amount) => ({ op: 'delay', to, delay_micros: amount * 1000, for_micros: FOR_MICROS }) },
  loss: { unit: '%', usual: 20, most: 100, order: (to, amount) => ({ op: 'loss', to, loss_percent: amount, for_micros: FOR_MICROS }) },
  disk: { unit: 'ms', usual: 200, most: 2000, node: true, order: (to, amount) => ({ op: 'disk', delay_micros: amount * 1000, for_micros: FOR_MICROS }) },
  pause: { unit: 's', usual: 5, most: 60, node: true, order: (to, amount) => ({ op: 'pause', for_micros: amount * 1e6 }) },
  kill: { node: true, order: () => ({ op: 'kill' }) },
};

export class Lab {
  // `#token=...` of the page's address is what the orders come with; it stays in this tab.
  constructor(post) {
    this.post = post;
    const token = new URLSearchParams(location.hash.slice(1)).get('token');
    if (token) {
      remember('token', token);
      history.replaceState(null, '', location.pathname);
    }
    this.token = recall('token') ?? '';
    for (const id of ['lab', 'apart', 'lab-says', 'others', 'fault', 'where', 'much', 'amount', 'unit', 'in-force']) {
      this[id] = document.querySelector(`#${id}`);
    }
    this.clusters = [];
    this.told = new Map(); // by node: its faults, and when it told them
    this.still = new Map(); // by node: until when it stands still, as it was told from here
    this.lab.addEventListener('submit', (event) => {
      event.preventDefault();
      this.cut([...this.apart.querySelectorAll('[aria-pressed=true]')].map((button) => button.textContent));
    });
    this.others.addEventListener('submit', (event) => {
      event.preventDefault();
      this.#begin(this.fault.value, this.where.value.split(' '), Number(this.amount.value));
    });
    this.fault.addEventListener('change', () => this.#offer());
    document.querySelector('#heal').addEventListener('click', () => this.#order(() => ({ op: 'heal' })));
    setInterval(() => {
      this.#list();
      this.#look();
    }, INTERVAL_MS);
  }

  isOpen(picture) {
    return picture.lab && (!picture.token || this.token !== '');
  }

  show(picture, clusters) {
    this.clusters = clusters;
    this.here = picture.groups[0].mode;
    this.lab.hidden = this.others.hidden = !this.isOpen(picture);
    this['in-force'].hidden = !picture.lab;
    this.#list();
    const names = [...new Set(clusters.flatMap((cluster) => cluster.nodes.map((node) => node.name)))].sort();
    if (names.join() === this.names?.join()) return;
    this.names = names;
    this.apart.replaceChildren(this.apart.firstElementChild, ...names.map((name, i) => {
      const button = element('button', { type: 'button' }, name);
      button.setAttribute('aria-pressed', String(i === 0));
      button.addEventListener('click', () =>
        button.setAttribute('aria-pressed', String(button.getAttribute('aria-pressed') !== 'true')));
      return button;
    }));
    this.#offer();
  }

  // These on one side, all others on the other, in every cluster.
  cut(side) {
    const all = this.clusters.flatMap((cluster) => cluster.nodes.map((node) => node.name));
    if (side.length === 0 || all.every((name) => side.includes(name))) {
      this['lab-says'].textContent = 'Select at least one node to isolate, but not all of them.';
      return;
    }
    this.#order((cluster, node) => ({
      op: 'drop',
      for_micros: FOR_MICROS,
      drops: cluster.nodes
        .filter((other) => side.includes(other.name) !== side.includes(node.name))
        .map((other) => ({ peer: other.name, in: true, out: true })),
    }));
  }

  // The places and the amount that go with the chosen fault.
  #offer() {
    const { unit, usual, most, node } = FAULTS[this.fault.value];
    const links = this.names.flatMap((a, i) => this.names.slice(i + 1).flatMap((b) =>
      [[`${a} ${b}`, `${a} – ${b}`], [`${a} > ${b}`, `${a} → ${b}`], [`${b} > ${a}`, `${b} → ${a}`]]));
    this.where.replaceChildren(...(node ? this.names.map((name) => [name, name]) : links).map(([value, text]) => new Option(text, value)));
    this.much.hidden = unit === undefined;
    if (unit === undefined) return;
    this.unit.textContent = unit;
    this.amount.max = most;
    this.amount.value = usual;
  }

  // `where`: a node, both ends of a link, or "n1 > n2".
  async #begin(name, where, amount) {
    const fault = FAULTS[name];
    const senders = where.includes('>') ? [where[0]] : where;
    const ends = where.filter((one) => one !== '>');
    const hit = (cluster, node) =>
      senders.includes(node.name) ? fault.order(ends.filter((end) => end !== node.name), amount) : null;
    if (!fault.node) return this.#order(hit);
    // The node that passes the orders on may be the one that is hit.
    const far = this.clusters.filter((cluster) => cluster.mode !== this.here);
    const near = this.clusters.filter((cluster) => cluster.mode === this.here);
    if ((await this.#order(hit, far)) && (await this.#order(hit, near)) && name === 'pause') {
      this.still.set(where[0], Date.now() + amount * 1000);
    }
  }

  // Whether all took it. `of` says what a node is told; null: nothing.
  async #order(of, clusters = this.clusters) {
    const orders = clusters.flatMap((cluster) => cluster.nodes.map((node) => [cluster.mode, node.name, of(cluster, node)]));
    const answers = await Promise.all(orders.filter(([, , order]) => order !== null).map(([mode, name, order]) =>
      this.#tell(mode, name, { ...order, token: this.token })));
    const refusal = answers.find((answer) => answer.outcome !== 'ok');
    this['lab-says'].textContent = refusal?.detail ?? '';
    return refusal === undefined;
  }

  async #tell(mode, name, order) {
    const answer = await this.post(mode, name, 'lab', order);
    if (answer.outcome === 'ok') this.told.set(`${mode} ${name}`, { name, at: Date.now(), faults: answer.faults });
    return answer;
  }

  async #look() {
    if (this['in-force'].hidden || document.hidden || this.looking) return;
    this.looking = true;
    await Promise.all(this.clusters.flatMap((cluster) => cluster.nodes
      .filter((node) => !node.silent)
      .map((node) => this.#tell(cluster.mode, node.name, { op: 'show' }))));
    this.looking = false;
  }

  #list() {
    const now = Date.now();
    const told = [...this.told.values()].filter(({ at }) => now - at < 3 * INTERVAL_MS); // else it is gone
    const lines = inForce(told, this.still, now);
    if (lines.join() === this.lines) return;
    this.lines = lines.join();
    this['in-force'].replaceChildren(...lines.map((text) => element('li', {}, text)));
  }
}
