import { colorOf, fill, setText } from './dom.js';
import { Cluster, duration } from './model.js';
import { Lanes } from './lanes.js';
import { Ring } from './ring.js';

const PROMISES = {
  cp: 'consistent: refuses requests without a quorum',
  ap: 'available: accepts writes on any node, merges later',
};
export const isMode = (mode) => mode in PROMISES;

export function arrange(container, views) {
  const clusters = views.map((view) => view.cluster);
  for (const { section, cluster } of views)
    section.style.setProperty('--accent', `var(${colorOf(cluster, clusters)})`);
  container.replaceChildren(...views.map((view) => view.section));
}

// One cluster, drawn; `onCut` gets the nodes on one side of a line across its ring.
export class View {
  constructor({ mode, keyspace }, onCut, lanes = new Lanes()) {
    this.cluster = new Cluster(mode, keyspace);
    this.ring = new Ring(onCut);
    this.lanes = lanes;
    const { title } = this.cluster;
    this.section = document.createElement('section');
    this.section.className = 'group';
    this.section.innerHTML = `<h2></h2><p class="verdict"></p>
      <div class="topology"><div><p class="legend"><span class="accepted"></span> write accepted
      <b class="refused">×</b> refused <b class="unknown">?</b> unknown</p></div></div>
      <dl class="books"></dl>
      <details><summary>Peer connectivity</summary>
      <div class="scroll" tabindex="0"><table class="heard"></table></div></details>`;
    const promise = Object.assign(document.createElement('small'), { textContent: PROMISES[mode] });
    this.section.querySelector('h2').append(`${title} `, promise);
    this.section.querySelector('.accepted').append(Object.assign(document.createElement('b'), mode === 'cp'
      ? { textContent: '●', className: 'ok' } : { textContent: '○', className: 'local' }));
    for (const scroll of this.section.querySelectorAll('.scroll')) {
      scroll.setAttribute('aria-label', `${title} peer connectivity`);
      scroll.setAttribute('role', 'region');
    }
    this.section.querySelector('.topology').prepend(this.ring.svg);
    this.section.querySelector('.legend').before(this.lanes.canvas);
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
    setText(this.section.querySelector('.verdict'), cluster.verdict());
    this.ring.draw(cluster, open);
    this.lanes.draw(cluster);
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
