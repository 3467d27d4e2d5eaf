// A lane a node, time to the right: what its clients were answered. Above the line what was accepted,
// below it what was refused or left unknown; the time of a cut is shaded.

const COLUMNS = 30;
const LANE = 36;
const AXIS = 20;

export class Lanes {
  // Shows a recorded run of `runMs` in full. Without it, shows the last 30 seconds.
  constructor(runMs) {
    this.live = runMs === undefined;
    this.columnMs = this.live ? 1000 : 500 * Math.ceil((runMs + 1) / 500 / COLUMNS);
    this.count = this.live ? COLUMNS : Math.floor(runMs / this.columnMs) + 1;
    this.canvas = document.createElement('canvas');
    this.canvas.setAttribute('role', 'img');
    this.columns = [];
  }

  take(cluster) {
    const slot = Math.floor(cluster.at / this.columnMs);
    this.first = this.live ? slot - this.count + 1 : 0;
    this.columns = this.columns.filter((one) => one.slot >= this.first && one.slot <= slot);
    if (this.columns.at(-1)?.slot !== slot) this.columns.push({ slot, cut: false, nodes: {} });
    const column = this.columns.at(-1);
    column.cut ||= cluster.isCut();
    for (const { name, now } of cluster.nodes) {
      const sum = column.nodes[name] ?? { writes: 0, refused: 0, unknown: 0 };
      for (const what of Object.keys(sum)) sum[what] += now[what] ?? 0;
      column.nodes[name] = sum;
    }
  }

  draw(cluster) {
    const names = cluster.nodes.map((node) => node.name);
    const { canvas } = this;
    canvas.style.height = `${names.length * LANE + AXIS}px`;
    const scale = window.devicePixelRatio || 1;
    const width = canvas.clientWidth;
    const height = canvas.clientHeight;
    if (canvas.width !== Math.round(width * scale)) canvas.width = Math.round(width * scale);
    if (canvas.height !== Math.round(height * scale)) canvas.height = Math.round(height * scale);
    const title = 'Request outcomes over time. ';
    canvas.setAttribute('aria-label', title + cluster.nodes.map((node) =>
      `${node.name}: ${node.total.writes ?? 0} accepted, ${node.total.refused ?? 0} refused, ${node.total.unknown ?? 0} unknown since this page was opened`).join('. '));
    const pen = canvas.getContext('2d');
    const style = getComputedStyle(canvas);
    const colour = (name) => style.getPropertyValue(name);
    pen.setTransform(scale, 0, 0, scale, 0, 0);
    pen.clearRect(0, 0, width, height);
    pen.font = `11px ${style.fontFamily}`;
    const longest = Math.max(...names.map((name) => pen.measureText(name).width));
    const margin = Math.min(width / 3, longest + 10);
    const step = (width - margin) / this.count;
    const size = Math.min(step * 0.3, 3.5);
    const left = (i) => margin + (this.columns[i].slot - this.first) * step;
    this.columns.forEach((column, i) => {
      if (!column.cut) return;
      pen.fillStyle = colour('--cut');
      pen.fillRect(left(i), 0, step + 1, height - AXIS + 3);
    });
    pen.fillStyle = colour('--faint');
    const seconds = (this.count * this.columnMs) / 1000;
    for (const [part, align] of [[1, 'right'], [0.5, 'center'], [0, 'left']]) {
      const ago = part === 1 ? 'now' : `${(1 - part) * seconds} s ago`;
      pen.textAlign = align;
      pen.fillText(this.live ? ago : `${part * seconds} s`, margin + part * (width - margin),
        height - 3);
    }
    pen.lineWidth = 1.6;
    names.forEach((name, lane) => {
      const middle = lane * LANE + LANE / 2 + 2;
      pen.fillStyle = colour('--ink');
      pen.fillText(name, 0, middle + 4, margin - 6);
      pen.fillStyle = colour('--grid');
      pen.fillRect(margin, middle, width - margin, 1);
      this.columns.forEach((column, i) => {
        const sum = column.nodes[name];
        if (!sum) return;
        const x = left(i) + step / 2;
        if (sum.writes > 0) {
          pen.fillStyle = pen.strokeStyle = colour(cluster.mode === 'cp' ? '--ok' : '--local');
          pen.beginPath();
          pen.arc(x, middle - 8, size, 0, 2 * Math.PI);
          if (cluster.mode === 'cp') pen.fill(); else pen.stroke();
        }
        if (sum.refused > 0) {
          pen.strokeStyle = colour('--refused');
          pen.beginPath();
          for (const slope of [1, -1]) {
            pen.moveTo(x - size, middle + 8 - slope * size);
            pen.lineTo(x + size, middle + 8 + slope * size);
          }
          pen.stroke();
        }
        if (sum.unknown > 0) {
          pen.fillStyle = colour('--unknown');
          pen.fillText('?', x - 3, middle + 13);
        }
      });
    });
  }
}
