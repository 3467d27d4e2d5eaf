import { Cluster, duration } from './model.js';
import { Lanes } from './lanes.js';
import { Ring } from './ring.js';

const PROMISES = {
  cp: 'consistent: refuses requests without a quorum',
  ap: 'available: accepts writes on any node, merges later',
};
export const isMode = (mode) => mode in PROMISES;

// One cluster, drawn; `onCut` gets the nodes on one side of a line across its ring.
export class View {
  constructor({ mode, keyspace }, onCut) {
    this.cluster = new Cluster(mode, keyspace);
    this.ring = new Ring(onCut);
    this.lanes = new Lanes();
    const { title } = this.cluster;
    this.section = document.createElement('section');
    this.section.className = 'group';
    this.section.innerHTML = `<h2></h2><p class="verdict"></p>
      <p class="legend">Writes: <span class="accepted"></span> accepted
      <b class="refused">×</b> refused <b class="unknown">?</b> unknown</p>
      <div class="scroll" tabindex="0"><table><thead><tr><th>node<th>writes/s<th>reads/s
      <th>refused/s<th>unknown<th>p50<th>p99</thead>
      <tbody></tbody></table></div><dl class="books"></dl>
      <details><summary>Peer connectivity</summary>
      <div class="scroll" tabindex="0"><table class="heard"></table></div></details>`;
    const promise = Object.assign(document.createElement('small'), { textContent: PROMISES[mode] });
    this.section.querySelector('h2').append(`${title} `, promise);
    this.section.querySelector('.accepted').append(Object.assign(document.createElement('b'), mode === 'cp'
      ? { textContent: '●', className: 'ok' } : { textContent: '○', className: 'local' }));
    for (const scroll of this.section.querySelectorAll('.scroll')) {
      scroll.setAttribute('aria-label', `${title} statistics`);
      scroll.setAttribute('role', 'region');
    }
    this.section.querySelector('.verdict').after(this.ring.svg, this.lanes.canvas);
  }

  shows({ mode, keyspace = '' }) {
    return mode === this.cluster.mode && keyspace === this.cluster.keyspace;
  }

  // What has changed, in sentences.
  take(group, at) {
    const news = this.cluster.take(group, at);
    this.lanes.take(this.cluster);
    return news;
  }

  draw(open) {
    const { cluster } = this;
    this.section.querySelector('.verdict').textContent = cluster.verdict();
    this.ring.draw(cluster, open);
    this.lanes.draw(cluster);
    const rate = (value) => (value === undefined ? '–' : value < 10 ? value.toFixed(1) : Math.round(value));
    fill(this.section.querySelector('tbody'), cluster.nodes.map(({ name, status, perSecond, total }) => [name,
      rate(perSecond.writes), rate(perSecond.reads), rate(perSecond.refused), total.unknown ?? '–',
      ...[status?.half_within_micros, status?.most_within_micros].map((time) =>
        status?.most_within_micros > 0 ? duration(time) : '–')]));
    const names = cluster.nodes.map((node) => node.name);
    fill(this.section.querySelector('.heard'), [['from … to', ...names], ...cluster.nodes.map((from) => [from.name,
      ...names.map((name) => {
        const peer = from.peers.get(name);
        if (!peer) return '';
        const ago = peer.last_heard_ago_micros;
        if (!peer.reachable) return ago < 0 ? 'never reached' : `unreachable for ${duration(ago)}`;
        return peer.round_trip_micros < 0 ? 'reachable' : duration(peer.round_trip_micros);
      })])]);
  }
}

function fill(table, rows) {
  while (table.rows.length > rows.length) table.deleteRow(-1);
  rows.forEach((cells, i) => {
    const row = table.rows[i] ?? table.insertRow();
    while (row.cells.length > cells.length) row.deleteCell(-1);
    cells.forEach((text, j) => {
      const cell = row.cells[j] ?? row.insertCell();
      if (cell.textContent !== String(text)) cell.textContent = text;
    });
  });
}
