// The node table: one row for each replica of each group, and the nodes' alarms.
import { element, fill, required, setText } from './dom.js';
import { formatBytes, formatMicros, formatRate } from './format.js';

/**
 * Columns that need a current status. An older server omits some fields.
 * @type {Record<string, (node: any, cluster: any) => string>}
 */
const COLUMNS = {
  'Lag': (node, cluster) => cluster.lagOf(node) || 'in sync',
  'Keys': ({ status }) => status.keys.toLocaleString('en'),
  'Writes/s': ({ perSecond }) => formatRate(perSecond.writes),
  'Reads/s': ({ perSecond }) => formatRate(perSecond.reads),
  'Refused/s': ({ perSecond }) => formatRate(perSecond.refused),
  'Write p50': ({ status }) => formatMicros(status.write_p50_micros),
  'Write p99': ({ status }) => formatMicros(status.write_p99_micros),
  'Read p50': ({ status }) => formatMicros(status.read_p50_micros),
  'Read p99': ({ status }) => formatMicros(status.read_p99_micros),
  'Disk': ({ status }) => formatBytes(status.base_bytes + status.wal_bytes),
  'Memory': ({ status }) => formatBytes(status.resident_bytes || null),
  'Uptime': ({ status }) => formatMicros(status.uptime_micros || null),
  'Version': ({ status }) => status.version,
};

/**
 * The role, followed by the reason why the node is not ready.
 * @param {any} node
 */
function roleOf({ status, refuses }) {
  const { state = 'serving', ready = true } = status.lifecycle ?? {};
  if (refuses) return `${status.role}, no quorum`;
  if (ready || state === status.role) return status.role;
  return `${status.role}, ${state === 'serving' ? 'not ready' : state.replace('_', ' ')}`;
}

export class NodeTable {
  #body = required('#nodes tbody', HTMLTableSectionElement);
  #alarms = required('#alarms', HTMLElement);

  constructor() {
    const titles = ['Node', 'Address', 'Role', ...Object.keys(COLUMNS)];
    required('#nodes thead', HTMLTableSectionElement).insertRow()
      .append(...titles.map((title) => element('th', { scope: 'col' }, title)));
  }

  /** @param {{title: string, nodes: any[], lagOf(node: any): string}[]} clusters */
  show(clusters) {
    const rows = clusters.flatMap((cluster) =>
      cluster.nodes.map((node) => ({ cluster, node, name: `${cluster.title} ${node.name}` })));
    fill(this.#body, rows.map(({ cluster, node, name }) => [
      name, node.address,
      node.silent ? 'not responding' : roleOf(node),
      ...Object.values(COLUMNS).map((cell) => (node.silent ? '–' : cell(node, cluster)))]));
    rows.forEach(({ cluster, node }, i) => {
      this.#body.rows[i].className = node.silent ? 'down' : cluster.lagOf(node) ? 'degraded' : '';
    });
    // Injected faults are listed under the controls.
    const alarms = rows.filter(({ node }) => !node.silent).flatMap(({ node, name }) =>
      [...node.status.errors].filter((text) => !text.startsWith('lab: '))
        .map((text) => `${name}: ${text}`));
    setText(this.#alarms, alarms.join('\n'));
  }
}
