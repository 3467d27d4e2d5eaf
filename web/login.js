// Who this page asks for, where users are enabled. Each cluster has users of its own; a login is good
// for this tab.
import { recall, remember } from './session.js';

const WANTS_LOGIN = ['user_empty', 'invalid_token'];

export class Login {
  // `ask`: to a node, as post() in app.js, without a login.
  constructor(ask, onLogin) {
    this.ask = ask;
    this.onLogin = onLogin;
    this.logins = recall('logins') ?? {}; // by realm: user and token
    this.besideMode = null;
    this.form = document.querySelector('#login');
    this.says = this.form.querySelector('output');
    this.refusedBy = new Map(); // by realm: the mode and name of a node that requires a login
    this.form.addEventListener('submit', (event) => {
      event.preventDefault();
      this.#enter(this.form.elements.user.value, this.form.elements.password.value);
    });
  }

  show({ groups: [own, ...others], keyspaces_hidden: hidden }) {
    this.besideMode = others.find((group) => !group.keyspace && group.mode !== own.mode)?.mode;
    document.querySelector('#logout').hidden = Object.keys(this.logins).length === 0;
    const node = own.nodes.find(({ reply, silent_ms: silence }) => reply && silence < 1000);
    if (hidden && node) this.#prompt(own.mode, node.name);
  }

  // Without a mode: for the node that serves the page.
  headers(mode) {
    const token = this.logins[this.#realm(mode)]?.token;
    return token ? { Authorization: token } : {};
  }

  user(mode) {
    return this.logins[this.#realm(mode)]?.user;
  }

  forget() {
    this.logins = {};
    remember('logins', this.logins);
  }

  heard(mode, node, { reason }) {
    const deniedAnonymously = reason === 'permission_denied' && !this.user(mode);
    if (WANTS_LOGIN.includes(reason) || deniedAnonymously) this.#prompt(mode, node);
  }

  // A keyspace has the users of its cluster, whatever its mode.
  #realm(mode) {
    return mode && mode === this.besideMode ? 'beside' : 'own';
  }

  #prompt(mode, node) {
    this.refusedBy.set(this.#realm(mode), { mode, node });
    this.form.hidden = false;
  }

  async #enter(user, password) {
    const said = await Promise.all([...this.refusedBy].map(async ([realm, { mode, node }]) => {
      const answer = await this.ask(mode, node, 'kv', { op: 'authenticate', user, password });
      if (!answer.token) return `${mode.toUpperCase()}: ${answer.detail}`;
      this.logins[realm] = { user, token: answer.token };
      remember('logins', this.logins);
      this.refusedBy.delete(realm);
      this.onLogin();
      return '';
    }));
    this.says.textContent = said.filter(Boolean).join(' ');
    this.form.elements.password.value = '';
    this.form.hidden = this.refusedBy.size === 0;
  }
}
