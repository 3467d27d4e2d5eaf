// The dashboard's history: one traffic sample per second, and the events. It does not touch the
// page, and its `state` is plain JSON that a later page load can resume.

const SAMPLE_MS = 950; // five snapshots, allowing for timer jitter
const GAP_MS = 3000;
const KEPT_MS = 30 * 60e3;
const KEPT_EVENTS = 200;
const COUNTERS = ['writes', 'reads', 'refused', 'unknown'];
const LATENCIES = ['write_p50', 'write_p99', 'read_p50', 'read_p99'];

/**
 * @typedef {Record<string, number | null>} Metrics rates per second and latencies in microseconds
 * @typedef {{at: number, partitioned: boolean, groups: Record<string, Metrics>}} Sample
 *   It covers the time since the previous sample. A sample without groups marks a gap.
 * @typedef {{samples: Sample[], events: {at: number, text: string}[], last: number}} State
 */

export class Timeline {
  /** @type {Map<string, Record<string, number>>} */
  #counts = new Map();
  /** @type {number | null} */
  #sampleStart = null;

  /** @param {State} state */
  constructor(state = { samples: [], events: [], last: 0 }) {
    this.state = state;
  }

  /**
   * @param {number} at
   * @param {string} text
   */
  addEvent(at, text) {
    this.state.events = [...this.state.events, { at, text }].slice(-KEPT_EVENTS);
  }

  /**
   * Adds a snapshot and returns whether the charts need redrawing.
   * @param {any[]} clusters the Cluster objects of model.js
   * @param {number} at
   */
  take(clusters, at) {
    const { state } = this;
    const interrupted = at - state.last > GAP_MS || at < state.last;
    const partitioned = clusters.some((cluster) => cluster.isCut());
    state.last = at;
    if (interrupted) {
      this.#append({ at, partitioned: false, groups: {} });
    } else if (this.#sampleStart !== null) {
      for (const cluster of clusters) this.#count(cluster);
      const elapsed = at - this.#sampleStart;
      if (elapsed < SAMPLE_MS) return false;
      const groups = clusters.map((cluster) => [cluster.title, this.#metrics(cluster, elapsed)]);
      this.#append({ at, partitioned, groups: Object.fromEntries(groups) });
    }
    this.#counts.clear();
    this.#sampleStart = at;
    return true;
  }

  /** @param {Sample} sample */
  #append(sample) {
    const kept = this.state.samples.filter(({ at }) => at < sample.at && at >= sample.at - KEPT_MS);
    this.state.samples = [...kept, sample];
  }

  /** @param {{title: string, nodes: any[]}} cluster */
  #count({ title, nodes }) {
    const counts = this.#counts.get(title) ?? {};
    for (const name of COUNTERS)
      counts[name] = nodes.reduce((sum, node) => sum + (node.now[name] ?? 0), counts[name] ?? 0);
    this.#counts.set(title, counts);
  }

  /**
   * @param {{title: string, nodes: any[]}} cluster
   * @param {number} elapsed
   */
  #metrics({ title, nodes }, elapsed) {
    /** @type {Metrics} */
    const metrics = {};
    const responding = nodes.filter((node) => !node.silent);
    if (responding.length === 0) return metrics;
    for (const [name, count] of Object.entries(this.#counts.get(title) ?? {}))
      metrics[name] = Math.round((count * 1000) / elapsed * 10) / 10;
    // Percentiles of different nodes cannot be merged, so a group reports its slowest node.
    for (const name of LATENCIES)
      metrics[name] = Math.max(0, ...responding.map((node) => node.status[`${name}_micros`] ?? 0))
        || null;
    return metrics;
  }
}
