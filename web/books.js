// What became of the writes that were taken in AP mode during the last cut. They add up.
import { element } from './dom.js';

const INTERVAL_MS = 2000;
const FATES = [['survived', ''], ['superseded', ''], ['merged', ''], ['lost', 'lost'], ['expired', '']];

// A node builds one report at a time, so the groups take turns.
let queue = Promise.resolve();

export class Books {
  constructor(list, post) {
    this.list = list;
    this.post = post;
    this.wanted = true; // of the last one, when the page is opened
    this.next = 0;
  }

  // Asks when a cut is over, and again until all copies have met.
  async take(cluster, now) {
    if (cluster.isCut()) this.wanted = true;
    const here = cluster.nodes.find((node) => !node.silent);
    if (cluster.isCut() || !this.wanted || !here || now < this.next) return;
    this.next = Infinity;
    queue = queue.then(() => this.post('ap', here.name, `heal-report?epoch=${cluster.epoch ?? 0}`));
    const report = await queue;
    this.next = now + INTERVAL_MS;
    if (report.type !== 'heal_report') return; // it is asked again
    this.wanted = report.writes > 0 && !report.settled;
    if (report.writes > 0) this.#show(report);
  }

  #show(report) {
    const rows = [['accepted during the last partition', report.writes, ''],
      ...FATES.map(([fate, kind]) => [fate, report[fate], kind])];
    if (report.unaccounted > 0) rows.push(['unaccounted for', report.unaccounted, 'lost']);
    this.list.replaceChildren(...rows.map(([name, count, kind], i) =>
      element('div', { className: `${i === 0 ? 'sum' : ''} ${count > 0 ? kind : ''}` },
        element('dt', {}, name), element('dd', {}, String(count)))));
  }
}
