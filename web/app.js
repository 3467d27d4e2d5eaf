// The dashboard: a picture of all nodes five times a second (/api/v1/events), drawn.
import { Books } from './books.js';
import { Keys } from './keys.js';
import { Lab } from './lab.js';
import { Load } from './load.js';
import { Login } from './login.js';
import { View, isMode } from './view.js';

const STORY_MAX = 200;
const SILENCE_MS = 2000;

// To a node, through the one that served this page.
async function ask(mode, node, path, body, headers = {}) {
  const order = body === undefined ? { headers } : { method: 'POST', body: JSON.stringify(body), headers };
  try {
    const reply = await fetch(`/api/v1/at/${mode}/${encodeURIComponent(node)}/${path}`, order);
    return await reply.json();
  } catch {
    return { outcome: 'unknown', detail: `no response from ${node}` };
  }
}
const login = new Login(ask);
async function post(mode, node, path, body) {
  const headers = login.headers(mode);
  const answer = await ask(mode, node, path, body, headers);
  if (headers.Authorization === login.headers(mode).Authorization) login.heard(mode, node, answer);
  return answer;
}

const lab = new Lab(post);
const keys = new Keys(post);
const load = new Load(post);
let views = [];
const banner = document.querySelector('#banner');
const story = document.querySelector('#story');
let cutSince = null;
let heard = Date.now();

function tell(at, sentence) {
  if (story.firstElementChild?.className === 'hint') story.replaceChildren();
  const line = document.createElement('li');
  const time = document.createElement('time');
  time.textContent = new Date(at).toLocaleTimeString(undefined, { hour12: false });
  line.append(time, sentence);
  story.prepend(line);
  if (story.children.length > STORY_MAX) story.lastElementChild.remove();
}

function open(group) {
  const view = new View(group, (side) => lab.cut(side));
  if (group.mode === 'ap') view.books = new Books(view.section.querySelector('.books'), post);
  return view;
}

// CP stands left.
function follow(groups) {
  const now = groups.map((group) => views.find((view) => view.shows(group)) ?? open(group));
  now.sort((a, b) => b.cluster.mode.localeCompare(a.cluster.mode));
  if (now.length === views.length && now.every((view, i) => view === views[i])) return;
  views = now;
  document.querySelector('#groups').replaceChildren(...views.map((view) => view.section));
}

function show(picture) {
  heard = Date.now();
  const groups = picture.groups.filter((group) => isMode(group.mode));
  follow(groups);
  for (const view of views) {
    const news = view.take(groups.find((group) => view.shows(group)), picture.at);
    for (const sentence of news) tell(picture.at, sentence);
    view.books?.take(view.cluster, picture.at);
    if (!document.hidden) view.draw(lab.isOpen(picture));
  }
  const clusters = views.map((view) => view.cluster);
  lab.show(picture, clusters.filter(({ keyspace }) => !keyspace)); // its nodes are the cluster's
  load.show(lab.isOpen(picture), clusters);
  keys.show(clusters);
  const cut = clusters.find((cluster) => cluster.isCut());
  cutSince = cut ? (cutSince ?? picture.at) : null;
  banner.className = cut ? 'cut' : '';
  const words = cut
    ? `Partition for ${Math.floor((picture.at - cutSince) / 1000)} s: ${cut.sides.map((side) => side.join(' ')).join(' | ')}`
    : 'No partition: all responding nodes are connected.';
  if (banner.textContent !== words) banner.textContent = words;
}

const events = new EventSource('/api/v1/events');
events.addEventListener('message', (event) => show(JSON.parse(event.data)));
function miss() {
  banner.className = 'cut';
  banner.textContent = 'The node that serves this page is not responding. Reconnecting.';
}
events.addEventListener('error', miss);
// One that stands still keeps its connections.
setInterval(() => Date.now() - heard > SILENCE_MS && miss(), SILENCE_MS);
