// DOM helpers. They insert data only as text, never as markup.

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Partial<HTMLElementTagNameMap[Tag]>} properties
 * @param {(Node | string)[]} children
 */
export function element(tag, properties = {}, ...children) {
  const out = document.createElement(tag);
  Object.assign(out, properties).append(...children);
  return out;
}

/**
 * @template {Element} T
 * @param {string} selector
 * @param {new () => T} type
 */
export function required(selector, type) {
  const found = document.querySelector(selector);
  if (!(found instanceof type)) throw new Error(`the page lacks ${selector}`);
  return found;
}

/**
 * Leaves unchanged text alone, so that a selection survives updates.
 * @param {Node} node
 * @param {string} text
 */
export function setText(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/**
 * @param {HTMLTableElement | HTMLTableSectionElement} table
 * @param {string[][]} rows
 */
export function fill(table, rows) {
  while (table.rows.length > rows.length) table.deleteRow(-1);
  rows.forEach((cells, i) => {
    const row = table.rows[i] ?? table.insertRow();
    while (row.cells.length > cells.length) row.deleteCell(-1);
    cells.forEach((text, j) => setText(row.cells[j] ?? row.insertCell(), text));
  });
}

/**
 * The CSS property that holds a group's colour: CP first, then the AP groups in order.
 * @param {{mode: string}} cluster
 * @param {{mode: string}[]} clusters
 */
export const colorOf = (cluster, clusters) =>
  `--series-${(clusters.filter(({ mode }) => mode === 'ap').indexOf(cluster) % 6) + 1}`;
