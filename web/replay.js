// A run again: its recorded pictures, drawn as the dashboard had them. Goes into the report, whose page
// brings the pictures and the style.
import { Lanes } from './lanes.js';
import { View, arrange, isMode } from './view.js';

const host = document.querySelector('#replay');
const pictures = JSON.parse(document.querySelector('#pictures').textContent);
const page = host.attachShadow({ mode: 'open' });
page.append(document.querySelector('#replay-style').content);
const slider = Object.assign(document.createElement('input'), { type: 'range', min: 0, max: pictures.length - 1, value: 0 });
slider.setAttribute('aria-label', 'Playback position');
const play = Object.assign(document.createElement('button'), { type: 'button', textContent: 'Play' });
const time = document.createElement('output');
const groups = Object.assign(document.createElement('div'), { id: 'groups' });
const controls = Object.assign(document.createElement('form'), { className: 'replay' });
controls.append(play, slider, time);
page.append(controls, groups);

let views = [];
let shown = -1;
let timer = null;

// What a view shows depends on all before, so going back begins anew.
function show(moment) {
  if (moment < shown || shown < 0) {
    views = pictures[0].groups.filter((group) => isMode(group.mode))
      .map((group) => new View(group, () => {}, new Lanes(pictures.at(-1).at)));
    arrange(groups, views);
    shown = -1;
  }
  while (shown < moment) {
    const { at, groups: now } = pictures[++shown];
    for (const view of views) view.take(now.find((group) => view.shows(group)), at);
  }
  for (const view of views) view.draw(false);
  slider.value = shown;
  time.textContent = `${(pictures[shown].at / 1000).toFixed(1)} s`;
}

function stop() {
  clearInterval(timer);
  timer = null;
  play.textContent = 'Play';
}
play.addEventListener('click', () => {
  if (timer) return stop();
  if (shown === pictures.length - 1) show(0);
  play.textContent = 'Stop';
  timer = setInterval(() => (shown < pictures.length - 1 ? show(shown + 1) : stop()), pictures[1].at - pictures[0].at);
});
slider.addEventListener('input', () => {
  stop();
  show(Number(slider.value));
});
window.addEventListener('resize', () => show(shown));
matchMedia('(prefers-color-scheme: dark)').addEventListener('change', () => show(shown));
show(Math.floor(pictures.length / 2));
