// The dashboard: a picture of all nodes five times a second (/api/v1/events), drawn.
import { Books } from './books.js';
import { Charts } from './charts.js';
import { element, setText } from './dom.js';
import { Feed } from './feed.js';
import { formatClock } from './format.js';
import { KeyBrowser } from './key_browser.js';
import { KeyReader } from './key_reader.js';
import { Keys } from './keys.js';
import { Lab } from './lab.js';
import { LevelTable } from './levels.js';
import { Load } from './load.js';
import { Login } from './login.js';
import { NodeTable } from './nodes.js';
import { recall, remember } from './session.js';
import { Timeline } from './timeline.js';
import { View, arrange, isMode } from './view.js';

const HISTORY = 'history v1';

// To a node, through the one that served this page.
async function ask(mode, node, path, body, headers = {}) {
  const order = body === undefined ? { headers } : { method: 'POST', body: JSON.stringify(body), headers };
  try {
    const reply = await fetch(`api/v1/at/${mode}/${encodeURIComponent(node)}/${path}`, order);
    return await reply.json();
  } catch {
    return { outcome: 'unknown', detail: `no response from ${node}` };
  }
}
const login = new Login(ask, () => {
  feed.connect();
  keyBrowser.refresh();
});
async function post(mode, node, path, body) {
  const headers = login.headers(mode);
  const answer = await ask(mode, node, path, body, headers);
  if (headers.Authorization === login.headers(mode).Authorization) login.heard(mode, node, answer);
  return answer;
}

const lab = new Lab(post);
const keys = new Keys(post);
const load = new Load(post);
const charts = new Charts();
const nodeTable = new NodeTable();
const levelTable = new LevelTable();
const keyBrowser = new KeyBrowser((mode, node) =>
  new KeyReader((request) => post(mode, node, 'kv', request), login.user(mode)));
let views = [];
const banner = document.querySelector('#banner');
const story = document.querySelector('#story');
const noEvents = story.firstElementChild;
let clusterId = null;
let timeline = new Timeline();
let savedLanes = {};

function tell(at, sentence) {
  noEvents.remove();
  story.prepend(element('li', {}, element('time', {}, formatClock(at)), sentence));
  if (story.children.length > timeline.state.events.length) story.lastElementChild.remove();
}

// Resumes the saved history, unless another cluster now answers at this address.
function resume(id) {
  const saved = recall(HISTORY);
  const own = saved?.clusterId === id ? saved : {};
  clusterId = id;
  timeline = new Timeline(own.timeline);
  savedLanes = own.lanes ?? {};
  views = [];
  story.replaceChildren(noEvents);
  for (const { at, text } of timeline.state.events) tell(at, text);
}

function save() {
  if (clusterId === null) return;
  const lanes = Object.fromEntries(views.map((view) => [view.cluster.title, view.lanes.columns]));
  remember(HISTORY, { clusterId, timeline: timeline.state, lanes });
}
window.addEventListener('pagehide', save);
document.addEventListener('visibilitychange', save);

// The history names keyspaces, so it ends with the login.
document.querySelector('#logout').addEventListener('click', () => {
  login.forget();
  window.removeEventListener('pagehide', save);
  document.removeEventListener('visibilitychange', save);
  remember(HISTORY, null);
  location.reload();
});

function open(group) {
  const view = new View(group, (side) => lab.cut(side));
  view.lanes.columns = savedLanes[view.cluster.title] ?? [];
  if (group.mode === 'ap') view.books = new Books(view.section.querySelector('.books'), post);
  return view;
}

// CP stands left.
function follow(groups) {
  const now = groups.map((group) => views.find((view) => view.shows(group)) ?? open(group));
  now.sort((a, b) => b.cluster.mode.localeCompare(a.cluster.mode));
  if (now.length === views.length && now.every((view, i) => view === views[i])) return;
  views = now;
  arrange(document.querySelector('#groups'), views);
}

function show(picture) {
  const id = picture.groups[0].nodes.find((node) => node.reply)?.reply.status.cluster;
  if (id && id !== clusterId) resume(id);
  login.show(picture);
  const groups = picture.groups.filter((group) => isMode(group.mode));
  follow(groups);
  for (const view of views) {
    const news = view.take(groups.find((group) => view.shows(group)), picture.at);
    for (const sentence of news) {
      timeline.addEvent(picture.at, sentence);
      tell(picture.at, sentence);
    }
    view.books?.take(view.cluster, picture.at);
    if (!document.hidden) view.draw(lab.isOpen(picture));
  }
  const clusters = views.map((view) => view.cluster);
  lab.show(picture, clusters.filter(({ keyspace }) => !keyspace)); // its nodes are the cluster's
  load.show(lab.isOpen(picture), clusters);
  keys.show(clusters);
  keyBrowser.show(clusters.filter(({ keyspace }) => !keyspace));
  if (timeline.take(clusters, picture.at) && !document.hidden) {
    charts.show(timeline.state.samples, clusters);
    nodeTable.show(clusters);
    levelTable.show(clusters);
  }
  const cut = clusters.find((cluster) => cluster.isCut());
  const age = cut?.partitionAge() ?? null;
  const since = age === null ? '' : ` for ${Math.floor(age / 1e6)} s`;
  banner.className = cut ? 'cut' : '';
  const words = cut
    ? `Partition${since}: ${cut.sides.map((side) => side.join(' ')).join(' | ')}`
    : 'No partition: all responding nodes are connected.';
  setText(banner, words);
}

function miss(status) {
  if (status === 401) login.forget();
  const problem = status ? `returned HTTP status ${status}` : 'is not responding';
  banner.className = 'cut';
  setText(banner, `The node that serves this page ${problem}. Reconnecting.`);
}
const feed = new Feed({ headers: () => login.headers(), onSnapshot: show, onLost: miss });
feed.connect();
