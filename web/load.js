// A light load from this page: writes through every node of all clusters, at the same moments.
const KEYS = 40;

const put = (key, count) => ({ op: 'put', key, value: `${count} from the dashboard` });
const add = (key) => ({ op: 'txn', in_order: true, success: [{ op: 'command', args: ['incrby', `${key}/count`, '1'] }] });

export class Load {
  constructor(post) {
    this.post = post;
    this.form = document.querySelector('#load');
    this.button = this.form.querySelector('button');
    this.timer = null;
    this.count = 0;
    this.waiting = new Set();
    this.clusters = [];
    this.form.addEventListener('submit', (event) => {
      event.preventDefault();
      if (this.timer) return this.#stop();
      this.timer = setInterval(() => this.#write(), 1000 / Number(this.form.elements.rate.value));
      this.button.textContent = 'Stop load';
    });
    this.form.addEventListener('input', () => this.#stop());
  }

  show(open, clusters) {
    this.form.hidden = !open;
    this.clusters = clusters;
  }

  #stop() {
    clearInterval(this.timer);
    this.timer = null;
    this.button.textContent = 'Start load';
  }

  // Who has not answered the last one is not given another.
  #write() {
    const key = `load/${++this.count % KEYS}`;
    const write = this.form.elements.type.value === 'counters' ? add : put;
    for (const { mode, keyspace, title, nodes } of this.clusters) {
      for (const { name } of nodes) {
        const node = `${title} ${name}`;
        if (this.waiting.has(node)) continue;
        this.waiting.add(node);
        this.post(mode, name, 'kv', write(keyspace + key, this.count))
          .finally(() => this.waiting.delete(node));
      }
    }
  }
}
