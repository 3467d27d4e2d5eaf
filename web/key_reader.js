// Lists keys and reads their content from one node, through the ordinary API and with the user's
// permissions. Keys are binary strings (bytes.js). Methods throw if the node refuses.
import { escapeBytes, fromJson, toJson } from './bytes.js';

const SHOWN_BYTES = 4096;
const SHOWN_ELEMENTS = 100;
/** @type {Record<string, string>} */
const COLLECTIONS = { hash: 'h', set: 's', zset: 'z' };
// The extension types all report the type "register", so the reader tries each command. The values
// are what the commands return for a key of another extension type.
const REGISTER_READS = {
  'mv.get': '', 'max.get': '', 'min.get': '', 'flag.get': '0', 'rw.card': '0',
  'bounded.get': '0, 0',
};
const NO_QUORUM = 'No quorum: the list holds only strings and may be stale.';
// Listing collections needs a quorum in CP mode, and access to all keys in cluster version 1.
/** @type {Record<string, string>} */
const STRINGS_ONLY = {
  no_quorum: NO_QUORUM, no_leader: NO_QUORUM,
  permission_denied: 'The list holds only the strings that you may read.',
};

/**
 * @typedef {{key: string, type: string}} Entry
 * @typedef {{from: string, to: string}} Range an empty `to` is unbounded
 */

/** @param {any} answer */
function accepted(answer) {
  if (!answer.outcome?.startsWith('ok')) throw new Error(answer.detail || answer.reason);
  return answer;
}

/**
 * @param {any} value a value or a command's result
 * @returns {string}
 */
function display(value) {
  if (Array.isArray(value)) return value.map(display).join(', ');
  if (value === null || typeof value === 'number') return String(value ?? '');
  if (value.error) throw new Error(value.error);
  const bytes = fromJson(value);
  const omitted = bytes.length - SHOWN_BYTES;
  const text = escapeBytes(bytes.slice(0, SHOWN_BYTES));
  return omitted > 0 ? `${text}… ${omitted} more bytes` : text;
}

/** @param {any} answer a command's reply that lists names and values alternately */
function pairsIn(answer) {
  const { result } = accepted(answer).responses[0];
  if (result.error) throw new Error(result.error);
  return Array.from({ length: result.length / 2 }, (_, i) => result.slice(2 * i, 2 * i + 2));
}

export class KeyReader {
  #send;
  #user;

  /**
   * @param {(request: object) => Promise<any>} send
   * @param {string | undefined} user
   */
  constructor(send, user) {
    this.#send = send;
    this.#user = user;
  }

  /**
   * The first `limit` keys of a range, and a note if the list may be incomplete.
   * @param {Range} range
   * @param {number} limit
   * @returns {Promise<{entries: Entry[], note: string}>}
   */
  async list(range, limit) {
    const answer = await this.#command('list', range.from, range.to, String(limit));
    if (answer.reason !== 'permission_denied') return this.#listed(answer, range, limit);
    /** @type {Entry[]} */
    const entries = [];
    let note = 'The list holds only the keys that you may read.';
    let from = range.from;
    for (const readable of await this.#readableRanges()) {
      if (readable.from > from) from = readable.from;
      const [to = ''] = [readable.to, range.to].filter(Boolean).sort();
      if (to && from >= to) continue;
      const left = limit - entries.length;
      const part = await this.#listed(
        await this.#command('list', from, to, String(left)), { from, to }, left);
      entries.push(...part.entries);
      note = part.note || note;
      if (!to || entries.length >= limit) break;
      from = to;
    }
    return { entries, note };
  }

  /**
   * The content of a key as text.
   * @param {Entry} entry
   */
  async describe({ key, type }) {
    if (type in COLLECTIONS) return this.#elements(key, type);
    if (type === 'ReJSON-RL') return display(await this.#result('json.get', key));
    if (type === 'register') return this.#register(key);
    const answer = accepted(await this.#send({ op: 'get', key: toJson(key), serializable: true }));
    const [found] = answer.kvs;
    if (!found) {
      const count = await this.#result('pfcount', key);
      return count > 0 ? `HyperLogLog of about ${count} elements` : 'The key no longer exists.';
    }
    return `${display(found.value)}\n\n${fromJson(found.value).length} bytes, ` +
      `revision ${found.mod_revision}${found.lease ? `, lease ${found.lease}` : ''}`;
  }

  /** @param {string[]} args */
  #command(...args) {
    const success = [{ op: 'command', args: args.map(toJson) }];
    return this.#send({ op: 'txn', in_order: true, success });
  }

  /** @param {string[]} args */
  async #result(...args) {
    return accepted(await this.#command(...args)).responses[0].result;
  }

  /**
   * @param {string} key
   * @param {string} type
   */
  async #elements(key, type) {
    const limit = String(SHOWN_ELEMENTS + 1);
    const lines = pairsIn(await this.#command('part', key, COLLECTIONS[type], '', limit))
      .map(([name, value]) => display(name) + (type === 'set' ? '' : `: ${display(value)}`));
    if (lines.length > SHOWN_ELEMENTS)
      lines[SHOWN_ELEMENTS] = `… only the first ${SHOWN_ELEMENTS} elements are shown`;
    return lines.join('\n');
  }

  /** @param {string} key */
  async #register(key) {
    const lines = await Promise.all(Object.entries(REGISTER_READS).map(async ([command, unset]) => {
      const text = display(await this.#result(command, key));
      return text === unset ? '' : `${command.toUpperCase()}: ${text}`;
    }));
    return lines.filter(Boolean).join('\n') || 'Empty, zero or disabled.';
  }

  /** @returns {Promise<Range[]>} ordered by start; they may overlap */
  async #readableRanges() {
    // The page does not know the user of a client certificate. That user must enter a prefix.
    if (!this.#user) return [{ from: '', to: '' }];
    const ranges = [];
    for (const role of accepted(await this.#send({ op: 'user_get', user: this.#user })).names) {
      const { permissions } = accepted(await this.#send({ op: 'role_get', role }));
      for (const { access, key, end } of permissions) {
        const from = fromJson(key);
        const to = end === undefined ? `${from}\0` : fromJson(end);
        if (access !== 'write') ranges.push({ from, to: to === '\0' ? '' : to });
      }
    }
    return ranges.sort((a, b) => Number(a.from > b.from) - Number(a.from < b.from));
  }

  /**
   * Decodes the answer to a `list` command, or lists the strings if the node has refused it.
   * @param {any} answer
   * @param {Range} range
   * @param {number} limit
   * @returns {Promise<{entries: Entry[], note: string}>}
   */
  async #listed(answer, { from, to }, limit) {
    const note = STRINGS_ONLY[answer.reason] ?? '';
    if (!note) {
      const entries = pairsIn(answer).map(([key, type]) => ({ key: fromJson(key), type }));
      return { entries, note };
    }
    const end = to === `${from}\0` ? {} : { end: toJson(to || '\0') };
    /** @type {{kvs: {key: any}[]}} */
    const { kvs } = accepted(await this.#send({ op: 'range', key: toJson(from || '\0'), ...end,
      limit, keys_only: true, serializable: true }));
    return { entries: kvs.map(({ key }) => ({ key: fromJson(key), type: 'string' })), note };
  }
}
