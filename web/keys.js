// One key as every node has it: value, who wrote it and when, and what it answers to a write.
import { element } from './dom.js';
import { duration, having } from './model.js';

const SIGNS = { ok: ['●', 'ok'], 'ok-local': ['◐', 'local'], failed: ['×', 'refused'], unknown: ['?', 'unknown'] };
const INTERVAL_MS = 500;
const READ_TIMEOUT_MS = 1500;

const text = (value) => (typeof value === 'string' ? value : value?.base64 ? `base64 ${value.base64}` : '');

export class Keys {
  constructor(post) {
    this.post = post;
    this.key = document.querySelector('#key');
    this.value = document.querySelector('#value');
    this.list = document.querySelector('#answers');
    this.cards = new Map();
    document.querySelector('#ask').addEventListener('submit', (event) => event.preventDefault());
    this.key.addEventListener('input', () => this.#forget());
    // Polling would distort the traffic charts, so it waits until the panel is in view or used.
    const panel = document.querySelector('#keys');
    panel.addEventListener('focusin', () => (this.used = true));
    new IntersectionObserver((changes) => (this.inView = changes.at(-1).isIntersecting))
      .observe(this.list);
    setInterval(() => (this.used || this.inView) && this.#look(), INTERVAL_MS);
  }

  show(clusters) {
    const nodes = having(this.key.value, clusters).flatMap((cluster) =>
      cluster.nodes.map((node) => ({ mode: cluster.mode, name: node.name })));
    const names = nodes.map(({ mode, name }) => `${mode} ${name}`).join();
    if (names === this.names) return;
    this.names = names;
    this.cards = new Map(nodes.map((node) => [`${node.mode} ${node.name}`, this.#card(node)]));
    this.list.replaceChildren(...[...this.cards.values()].map((card) => card.all));
    this.#look();
  }

  #card({ mode, name }) {
    const label = `${mode.toUpperCase()} ${name}`;
    const held = element('p', { className: 'held' });
    const about = element('p', { className: 'hint' });
    const said = element('p');
    const write = element('button', { type: 'button', textContent: 'Write' });
    write.setAttribute('aria-label', `Write to ${label}`);
    write.addEventListener('click', async () => {
      const answer = await this.post(mode, name, 'kv', { op: 'put', key: this.key.value, value: this.value.value });
      const [sign, kind] = SIGNS[answer.outcome] ?? SIGNS.unknown;
      said.className = kind;
      said.textContent = `${sign} ${answer.detail || (answer.outcome === 'ok' ? `ok, revision ${answer.header.revision}` : answer.outcome)}`;
      this.#look();
    });
    said.setAttribute('role', 'status');
    const all = element('div', { className: 'answer' }, element('h3', {}, label, write), held, about, said);
    return { mode, name, all, held, about, said };
  }

  #forget() {
    for (const card of this.cards.values()) card.said.textContent = '';
    this.#look();
  }

  #look() {
    const key = this.key.value;
    if (document.hidden || key === '') return;
    for (const card of this.cards.values()) {
      if (card.asking) continue;
      card.asking = true;
      this.#ask(card, key).finally(() => (card.asking = false));
    }
  }

  async #ask(card, key) {
    const send = (request) => this.post(card.mode, card.name, 'kv', request);
    const read = await send({ op: 'get', key, timeout_micros: READ_TIMEOUT_MS * 1000 });
    const explained = card.mode === 'ap' ? await send({ op: 'explain', key }) : null;
    // A key of an AP cluster may belong to a CP keyspace.
    const isCp = !explained || explained.mode === 'cp';
    const answer = !isCp ? explained
      : read.kvs ? read : await send({ op: 'get', key, serializable: true });
    if (key !== this.key.value) return;
    this.#showStored(card, answer, isCp);
    // The card leads with what a client gets at the default level.
    const refused = !read.outcome?.startsWith('ok') && card.held.textContent !== '';
    card.held.classList.toggle('refused', refused);
    if (!refused) return;
    card.about.textContent = `stored: ${card.held.textContent}; ${card.about.textContent}`;
    card.held.textContent = `read refused: ${(read.reason ?? 'no reply').replaceAll('_', ' ')}`;
  }

  #showStored(card, answer, isCp) {
    const { held, about } = card;
    card.part = null;
    if (answer.outcome === 'failed' || answer.outcome === 'unknown') {
      held.textContent = '';
      about.textContent = answer.detail;
    } else if (isCp) {
      const found = answer.kvs?.[0];
      const age = answer.age_at_least_micros > 0 ? `, at least ${duration(answer.age_at_least_micros)} old` : '';
      held.textContent = found ? text(found.value) : '–';
      about.textContent = (found ? `revision ${found.mod_revision}` : 'not found') + age;
    } else {
      const part = answer.parts?.find((one) => one.what === 'value');
      const added = (answer.parts ?? []).filter((one) => one.what === 'counted');
      card.part = part ?? null;
      if (!part && added.length > 0) {
        held.textContent = added.reduce((sum, one) => sum + BigInt(one.value), 0n);
        about.textContent = 'counter total';
        return;
      }
      held.textContent = part ? text(part.value) : '–';
      const lost = answer.lost?.length
        ? `; lost in conflict: ${answer.lost.map((one) => text(one.loser_value)).join(', ')}`
        : '';
      const fate = part && this.#wins(card) ? '; would win as the last writer' : '';
      const written = part?.id
        ? `written ${duration(Math.max(Date.now() * 1000 - part.wall_micros, 0))} ago, ${part.id}`
        : 'written before the keyspace switched to AP mode';
      about.textContent = part ? `${written}${fate}${lost}` : 'not found';
    }
  }

  // Nodes of its cluster have other values, and all of these are older.
  #wins({ mode, part }) {
    const others = [...this.cards.values()].filter((card) => card.mode === mode && card.part && card.part.id !== part.id);
    return others.length > 0 && others.every((card) => card.part.wall_micros < part.wall_micros);
  }
}
