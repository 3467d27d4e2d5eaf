// The key browser: a page of keys and the content of the selected one. It reads only on request.
import { escapeBytes, prefixEnd, unescapeBytes } from './bytes.js';
import { element, required } from './dom.js';

const PAGE_SIZE = 15;

/** @typedef {import('./key_reader.js').KeyReader} KeyReader */

/** @param {unknown} error */
const messageOf = (error) => (error instanceof Error ? error.message : String(error));

export class KeyBrowser {
  #readerFor;
  #target = required('#browser select', HTMLSelectElement);
  #prefix = required('#browser input', HTMLInputElement);
  #status = required('#browser [role=status]', HTMLElement);
  #list = required('#browser ul', HTMLElement);
  #content = required('#browser pre', HTMLElement);
  #previous = required('#previous', HTMLButtonElement);
  #next = required('#next', HTMLButtonElement);
  #listedPrefix = '';
  /** @type {string[]} the first key of each page after the first */
  #pageStarts = [];
  #page = 0;
  #latestRequest = 0; // replies to earlier requests are discarded

  /** @param {(mode: string, node: string) => KeyReader} readerFor */
  constructor(readerFor) {
    this.#readerFor = readerFor;
    required('#browser form', HTMLFormElement).addEventListener('submit', (event) => {
      event.preventDefault();
      this.refresh();
    });
    this.#target.addEventListener('change', () => this.refresh());
    this.#previous.addEventListener('click', () => this.#load(this.#page - 1));
    this.#next.addEventListener('click', () => this.#load(this.#page + 1));
  }

  /** @param {{mode: string, title: string, nodes: any[]}[]} clusters without keyspaces */
  show(clusters) {
    const options = clusters.flatMap(({ mode, title, nodes }) => nodes
      .filter(({ status }) => status && status.role !== 'witness')
      .map(({ name }) => new Option(`${title} ${name}`, JSON.stringify([mode, name]))));
    const values = options.map(({ value }) => value);
    if (values.join() === Array.from(this.#target.options, ({ value }) => value).join()) return;
    const selected = this.#target.value;
    this.#target.replaceChildren(...options);
    if (values.includes(selected)) this.#target.value = selected;
    else this.refresh();
  }

  refresh() {
    this.#listedPrefix = this.#prefix.value;
    if (this.#target.value) this.#load(0);
  }

  /** @param {number} page */
  async #load(page) {
    const request = ++this.#latestRequest;
    const [mode, node] = JSON.parse(this.#target.value);
    const reader = this.#readerFor(mode, node);
    this.#status.textContent = 'Loading.';
    const { entries, note } = await this.#fetch(reader, page)
      .catch((error) => ({ entries: null, note: messageOf(error) }));
    if (request !== this.#latestRequest) return;
    const shown = entries?.slice(0, PAGE_SIZE) ?? [];
    const following = entries?.[PAGE_SIZE];
    if (following) this.#pageStarts[page] = following.key;
    this.#page = page;
    this.#previous.disabled = page === 0;
    this.#next.disabled = !following;
    const first = page * PAGE_SIZE;
    const extent = shown.length > 0 ? `Keys ${first + 1} to ${first + shown.length}.` : 'No keys.';
    this.#status.textContent = entries ? `${extent} ${note}` : note;
    this.#content.textContent = 'Select a key to see its content.';
    this.#content.hidden = shown.length === 0;
    this.#list.replaceChildren(...shown.map((entry) => this.#row(reader, entry)));
  }

  /**
   * @param {KeyReader} reader
   * @param {number} page
   */
  async #fetch(reader, page) {
    const prefix = unescapeBytes(this.#listedPrefix);
    const from = page === 0 ? prefix : this.#pageStarts[page - 1];
    return reader.list({ from, to: prefixEnd(prefix) }, PAGE_SIZE + 1);
  }

  /**
   * @param {KeyReader} reader
   * @param {import('./key_reader.js').Entry} entry
   */
  #row(reader, entry) {
    const button = element('button', { type: 'button' },
      element('span', {}, escapeBytes(entry.key)), element('small', {}, entry.type));
    button.addEventListener('click', async () => {
      this.#list.querySelector('[aria-current]')?.removeAttribute('aria-current');
      button.ariaCurrent = 'true';
      this.#content.textContent = 'Loading.';
      const text = await reader.describe(entry).catch(messageOf);
      if (button.isConnected && button.ariaCurrent) this.#content.textContent = text;
    });
    return element('li', {}, button);
  }
}
