// Throughput and latency over time, drawn with dygraphs. The legend is our own, because the
// library's legend uses inline styles, which the content security policy forbids.
import { colorOf, element, required, setText } from './dom.js';
import { formatClock, formatMicros, formatRate } from './format.js';
import { recall, remember } from './session.js';

/**
 * @typedef {import('./timeline.js').Sample} Sample
 * @typedef {{mode: string, title: string}} Group
 * @typedef {{title: string, unit: string, latency?: boolean, lines: string[][]}} Spec
 *   Each line is a metric and its label. The second one is dashed.
 */

const { Dygraph } = /** @type {any} */ (window);
Dygraph.PLUGINS = [Dygraph.Plugins.Axes, Dygraph.Plugins.Grid];

/** @type {Spec[]} */
const SPECS = [
  { title: 'Throughput', unit: 'requests/s', lines: [['writes', 'writes'], ['reads', 'reads']] },
  { title: 'Errors', unit: 'requests/s', lines: [['refused', 'refused'], ['unknown', 'unknown']] },
  { title: 'Write latency', unit: 'log scale', latency: true,
    lines: [['write_p50', 'p50'], ['write_p99', 'p99']] },
  { title: 'Read latency', unit: 'log scale', latency: true,
    lines: [['read_p50', 'p50'], ['read_p99', 'p99']] },
];

/** @param {string} property */
const themeColor = (property) => getComputedStyle(document.body).getPropertyValue(property).trim();

/** @param {number[]} values */
function latencyAxis(values) {
  const exponents = values.length > 0 ? values.map(Math.log10) : [2, 4];
  const low = Math.floor(Math.min(...exponents));
  const high = Math.max(Math.ceil(Math.max(...exponents)), low + 1);
  const ticks = Array.from({ length: high - low + 1 }, (_, i) => 10 ** (low + i));
  return {
    logscale: true,
    valueRange: [10 ** low, 10 ** (high + 0.06 * (high - low))],
    ticker: () => ticks.map((v) => ({ v, label: formatMicros(v) })),
    axisLabelWidth: 40,
  };
}

/** @param {number[]} values */
const rateAxis = (values) => ({
  valueRange: [0, 1.15 * Math.max(4, ...values)],
  axisLabelFormatter: formatRate,
  axisLabelWidth: 28,
  pixelsPerLabel: 24,
});

/**
 * Three round times, without those whose label the edge would clip.
 * @param {number} from
 * @param {number} to
 */
function timeTicks(from, to) {
  const step = (to - from) / 3;
  return [0, 1, 2].map((i) => (Math.ceil(from / step) + i) * step)
    .filter((v) => v < to - step / 3).map((v) => ({ v, label: formatClock(v) }));
}

class Chart {
  #spec;
  #lines;
  #unit = element('small');
  #plot = element('div', { className: 'plot', role: 'img' });
  /** @type {Sample[]} */
  #samples = [];
  /** @type {number | null} */
  #hovered = null;
  /** @type {any} */
  #graph = null;

  /**
   * @param {Spec} spec
   * @param {Group[]} groups
   */
  constructor(spec, groups) {
    this.#spec = spec;
    this.#lines = groups.flatMap((group) => spec.lines.map(([metric, label], i) => ({
      label: `${group.title} ${label}`,
      color: colorOf(group, groups),
      dashed: i > 0,
      readout: element('b'),
      valueIn: (/** @type {Sample} */ sample) => sample.groups[group.title]?.[metric] ?? null,
    })));
    const legend = this.#lines.map(({ label, color, dashed, readout }) => {
      const swatch = element('i', { className: dashed ? 'dashed' : '' });
      swatch.style.color = `var(${color})`;
      return element('li', {}, swatch, `${label} `, readout);
    });
    this.figure = element('figure', { className: 'card' },
      element('h3', {}, `${spec.title} `, this.#unit), this.#plot,
      element('ul', { className: 'series' }, ...legend));
  }

  destroy() {
    this.#graph?.destroy();
  }

  /**
   * @param {Sample[]} samples at least one
   * @param {number[]} dateWindow
   */
  draw(samples, dateWindow) {
    this.#samples = samples;
    const rows = samples.map((sample) => this.#lines.map((line) => line.valueIn(sample)));
    const values = rows.flat().filter((value) => value !== null);
    const file = rows.map((row, i) => [samples[i].at, ...row]);
    const options = {
      dateWindow,
      colors: this.#lines.map(({ color }) => themeColor(color)),
      gridLineColor: themeColor('--grid'),
      axisLineColor: themeColor('--grid'),
      axes: {
        x: { ticker: timeTicks, drawGrid: false },
        y: this.#spec.latency ? latencyAxis(values) : rateAxis(values),
      },
    };
    if (this.#graph) this.#graph.updateOptions({ ...options, file });
    else this.#graph = this.#create(file, options);
    this.#plot.ariaLabel = `${this.#spec.title} since ${formatClock(samples[0].at)}`;
    this.#showValues();
  }

  /**
   * @param {(number | null)[][]} file
   * @param {object} options
   */
  #create(file, options) {
    const hover = (/** @type {number | null} */ at) => {
      this.#hovered = at;
      this.#showValues();
    };
    return new Dygraph(this.#plot, file, {
      ...options,
      labels: ['time', ...this.#lines.map((_, i) => `line${i}`)],
      series: Object.fromEntries(this.#lines.map(({ dashed }, i) =>
        [`line${i}`, dashed ? { strokePattern: [4, 3], strokeWidth: 1.2 } : { strokeWidth: 2 }])),
      interactionModel: {},
      gridLineWidth: 1,
      pointSize: 2,
      yRangePad: 2,
      underlayCallback: this.#shadePartitions.bind(this),
      highlightCallback: (/** @type {Event} */ _, /** @type {number} */ at) => hover(at),
      unhighlightCallback: () => hover(null),
    });
  }

  /**
   * @param {CanvasRenderingContext2D} pen
   * @param {{y: number, h: number}} area
   * @param {{toDomXCoord(at: number): number}} graph
   */
  #shadePartitions(pen, area, graph) {
    pen.fillStyle = themeColor('--cut');
    this.#samples.forEach(({ at, partitioned }, i) => {
      if (!partitioned || i === 0) return;
      const left = Math.floor(graph.toDomXCoord(this.#samples[i - 1].at));
      pen.fillRect(left, area.y, Math.ceil(graph.toDomXCoord(at)) - left, area.h);
    });
  }

  #showValues() {
    const hovered = this.#samples.find(({ at }) => at === this.#hovered);
    const sample = hovered ?? this.#samples[this.#samples.length - 1];
    const format = this.#spec.latency ? formatMicros : formatRate;
    setText(this.#unit, hovered ? `at ${formatClock(hovered.at)}` : this.#spec.unit);
    for (const line of this.#lines) setText(line.readout, format(line.valueIn(sample)));
  }
}

export class Charts {
  #range = required('#window', HTMLSelectElement);
  #titles = '';
  /** @type {Chart[]} */
  #charts = [];
  /** @type {Sample[]} */
  #samples = [];

  constructor() {
    this.#range.value = recall('time range') ?? this.#range.value;
    this.#range.addEventListener('change', () => {
      remember('time range', this.#range.value);
      this.#draw();
    });
    matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => this.#draw());
  }

  /**
   * @param {Sample[]} samples
   * @param {Group[]} groups
   */
  show(samples, groups) {
    this.#samples = samples;
    const titles = JSON.stringify(groups.map(({ title }) => title));
    if (titles !== this.#titles) {
      this.#titles = titles;
      for (const chart of this.#charts) chart.destroy();
      this.#charts = SPECS.map((spec) => new Chart(spec, groups));
      required('#charts', HTMLElement).replaceChildren(...this.#charts.map(({ figure }) => figure));
    }
    this.#draw();
  }

  #draw() {
    const to = this.#samples.at(-1)?.at;
    if (to === undefined) return;
    const from = to - 1000 * Number(this.#range.value);
    const visible = this.#samples.filter(({ at }) => at >= from);
    for (const chart of this.#charts) chart.draw(visible, [from, to]);
  }
}
