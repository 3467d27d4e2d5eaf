// A lane a node, time to the right: what its clients were answered. Above the line what was accepted,
// below it what was refused or left unknown; the time of a cut is shaded.

const COLUMNS = 50;
const PICTURES = 3; // a column: 0.6 s
const LANE = 34;
const NAMES = 30;

export class Lanes {
  constructor() {
    this.canvas = document.createElement('canvas');
    this.canvas.setAttribute('role', 'img');
    this.columns = [];
    this.pictures = 0;
  }

  take(cluster) {
    if (this.pictures++ % PICTURES === 0) this.columns.push({ cut: false, nodes: new Map() });
    if (this.columns.length > COLUMNS) this.columns.shift();
    const column = this.columns.at(-1);
    column.cut ||= cluster.isCut();
    for (const { name, now } of cluster.nodes) {
      const sum = column.nodes.get(name) ?? { writes: 0, refused: 0, unknown: 0 };
      for (const what of Object.keys(sum)) sum[what] += now[what] ?? 0;
      column.nodes.set(name, sum);
    }
  }

  draw(cluster) {
    const names = cluster.nodes.map((node) => node.name);
    const { canvas } = this;
    canvas.style.height = `${names.length * LANE + 4}px`;
    const scale = window.devicePixelRatio || 1;
    const width = canvas.clientWidth;
    const height = canvas.clientHeight;
    if (canvas.width !== Math.round(width * scale)) canvas.width = Math.round(width * scale);
    if (canvas.height !== Math.round(height * scale)) canvas.height = Math.round(height * scale);
    const title = `Write outcomes in the last ${COLUMNS * 0.6} s. `;
    canvas.setAttribute('aria-label', title + cluster.nodes.map((node) =>
      `${node.name}: ${node.total.writes ?? 0} accepted, ${node.total.refused ?? 0} refused, ${node.total.unknown ?? 0} unknown since this page was opened`).join('. '));
    const pen = canvas.getContext('2d');
    const style = getComputedStyle(canvas);
    const colour = (name) => style.getPropertyValue(name);
    pen.setTransform(scale, 0, 0, scale, 0, 0);
    pen.clearRect(0, 0, width, height);
    const step = (width - NAMES) / COLUMNS;
    const size = Math.min(step * 0.42, 4);
    const left = (i) => width - (this.columns.length - i) * step;
    this.columns.forEach((column, i) => {
      if (!column.cut) return;
      pen.fillStyle = colour('--cut');
      pen.fillRect(left(i), 0, step + 0.5, height);
    });
    pen.font = '12px system-ui, sans-serif';
    pen.lineWidth = 1.6;
    names.forEach((name, lane) => {
      const middle = lane * LANE + LANE / 2 + 2;
      pen.fillStyle = colour('--ink');
      pen.fillText(name, 0, middle + 4);
      pen.fillStyle = colour('--grid');
      pen.fillRect(NAMES, middle, width - NAMES, 1);
      this.columns.forEach((column, i) => {
        const sum = column.nodes.get(name);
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
