// The nodes in a ring: who hears whom, who leads or refuses, and by colour who holds the same. A line
// drawn across it is a wish to cut.
import { components } from './model.js';

const SVG = 'http://www.w3.org/2000/svg';
const RADIUS = 20;

function shape(name, attributes, text) {
  const out = document.createElementNS(SVG, name);
  for (const [key, value] of Object.entries(attributes)) out.setAttribute(key, value);
  if (text !== undefined) out.textContent = text;
  return out;
}

// A node's centre relative to the middle of the ring, and the offset of its label. Labels lie
// outside the ring, clear of the links.
function place(index, count) {
  const angle = (2 * Math.PI * index) / count - (count === 2 ? Math.PI : Math.PI / 2);
  const size = 56 + 7 * Math.max(count - 3, 0);
  const [dx, dy] = [Math.cos(angle), Math.sin(angle)];
  const sideways = count > 3 && Math.abs(dy) < 0.7;
  const label =
    sideways ? [Math.sign(dx) * (RADIUS + 38), 0] : [0, (dy < -0.1 ? -1 : 1) * (RADIUS + 11)];
  return [1.45 * size * dx, size * dy, ...label];
}

export class Ring {
  // `onCut` gets the names on one side of the line.
  constructor(onCut) {
    this.svg = shape('svg', { class: 'ring', role: 'img' });
    this.drawn = shape('g', {});
    this.knife = shape('line', { class: 'knife', visibility: 'hidden' });
    this.svg.append(this.drawn, this.knife);
    this.places = new Map();
    this.sharp = false;
    this.#listen(onCut);
  }

  draw(cluster, sharp) {
    this.sharp = sharp;
    const { nodes } = cluster;
    this.places = new Map(nodes.map((node, i) => [node.name, place(i, nodes.length)]));
    this.svg.classList.toggle('sharp', sharp);
    this.#fit();
    this.svg.setAttribute('aria-label', `${cluster.title} nodes. ${cluster.verdict()}`);
    const out = [];
    nodes.forEach((a, i) => {
      for (const b of nodes.slice(i + 1)) {
        const [x1, y1] = this.places.get(a.name);
        const [x2, y2] = this.places.get(b.name);
        const heard = Number(cluster.hears(a.name, b.name)) + Number(cluster.hears(b.name, a.name));
        const kind = ['link broken', 'link oneway', 'link'][a.silent || b.silent ? 0 : heard];
        out.push(shape('line', { x1, y1, x2, y2, class: kind }));
      }
    });
    for (const node of nodes) {
      const [x, y, labelX, labelY] = this.places.get(node.name);
      const side = Math.min(cluster.same.findIndex((names) => names.includes(node.name)), 6);
      const kind = ['node', node.silent ? 'silent' : `same-${Math.max(side, 0)}`];
      if (node.name === cluster.leader) kind.push('leads');
      if (node.refuses) kind.push('refuses');
      const behind = cluster.mode === 'cp' && cluster.lagOf(node) !== '';
      const serving = behind ? 'behind' : node.status?.role;
      const role = node.silent ? 'no response' : node.refuses ? 'no quorum' : serving;
      out.push(shape('circle', { cx: x, cy: y, r: RADIUS, class: kind.join(' ') }));
      out.push(shape('text', { x, y: y + 5 }, node.name));
      out.push(shape('text', { x: x + labelX, y: y + labelY + 4, class: 'role' }, role));
    }
    this.drawn.replaceChildren(...out);
  }

  #fit() {
    const places = [...this.places.values()];
    const half = Math.max(110, ...places.map(([x, , labelX]) => Math.abs(x + labelX) + 40));
    const top = Math.min(...places.map(([, y]) => y)) - RADIUS - 22;
    const bottom = Math.max(...places.map(([, y]) => y)) + RADIUS + 22;
    this.svg.setAttribute('viewBox', `${-half} ${top} ${2 * half} ${bottom - top}`);
    this.svg.setAttribute('width', 2 * half);
  }

  #listen(onCut) {
    let from = null;
    const at = (event) => {
      const point = new DOMPoint(event.clientX, event.clientY).matrixTransform(this.svg.getScreenCTM().inverse());
      return [point.x, point.y];
    };
    this.svg.addEventListener('pointerdown', (event) => {
      if (!this.sharp) return;
      from = at(event);
      this.svg.setPointerCapture(event.pointerId);
    });
    this.svg.addEventListener('pointermove', (event) => {
      if (from === null) return;
      const to = at(event);
      const ends = { x1: from[0], y1: from[1], x2: to[0], y2: to[1], visibility: 'visible' };
      for (const [key, value] of Object.entries(ends)) this.knife.setAttribute(key, value);
    });
    const end = (event) => {
      this.knife.setAttribute('visibility', 'hidden');
      if (from === null) return;
      const side = this.#leftOf(from, at(event));
      from = null;
      if (event.type === 'pointerup' && side.length > 0 && side.length < this.places.size) onCut(side);
    };
    this.svg.addEventListener('pointerup', end);
    this.svg.addEventListener('pointercancel', end);
  }

  // Links that the drawn line crosses are cut; who is left together is a side. The one without most.
  #leftOf([x1, y1], [x2, y2]) {
    const turn = ([ax, ay], [bx, by], [cx, cy]) => Math.sign((bx - ax) * (cy - ay) - (by - ay) * (cx - ax));
    const from = [x1, y1];
    const to = [x2, y2];
    const crosses = (a, b) => turn(from, to, a) !== turn(from, to, b) && turn(a, b, from) !== turn(a, b, to);
    const names = [...this.places.keys()];
    const sides = components(names, (a, b) => !crosses(this.places.get(a), this.places.get(b)));
    return sides.length < 2 ? [] : sides.sort((a, b) => a.length - b.length)[0];
  }
}
