// The table of requests by consistency level: one row for each group.
import { element, fill, required } from './dom.js';
import { formatRate } from './format.js';
import { LEVELS } from './model.js';

/** @param {{title: string, nodes: any[]}} cluster */
function rowOf({ title, nodes }) {
  // An older server does not count levels.
  const counting = nodes.filter((node) => !node.silent && node.status.requests_by_level);
  const defaults = new Set(counting.map((node) => node.status.consistency));
  return [title, [...defaults].join(' or ') || '–', ...LEVELS.map((level) => {
    const total = counting.reduce((sum, node) => sum + node.status.requests_by_level[level], 0);
    const rate = counting.reduce((sum, node) => sum + node.levelsPerSecond[level], 0);
    return total > 0 ? `${formatRate(rate)}/s (${total.toLocaleString('en')})` : '–';
  })];
}

export class LevelTable {
  #body = required('#levels tbody', HTMLTableSectionElement);

  constructor() {
    required('#levels thead', HTMLTableSectionElement).insertRow().append(
      ...['Keys', 'Default', ...LEVELS].map((title) => element('th', { scope: 'col' }, title)));
  }

  /** @param {{title: string, nodes: any[]}[]} clusters */
  show(clusters) {
    fill(this.#body, clusters.map(rowOf));
  }
}
