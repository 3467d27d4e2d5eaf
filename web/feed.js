// Reads the status snapshots from api/v1/events and reconnects when the stream ends or stalls.
// It uses fetch, because EventSource cannot send the Authorization header.

const RETRY_MS = 1000;
const STALL_MS = 3000;

/**
 * @typedef {object} Subscriber
 * @property {() => Record<string, string>} headers
 * @property {(snapshot: any) => void} onSnapshot
 * @property {(status: number) => void} onLost receives the HTTP status, or 0 without a response
 */

export class Feed {
  #subscriber;
  #connection = new AbortController();

  /** @param {Subscriber} subscriber */
  constructor(subscriber) {
    this.#subscriber = subscriber;
  }

  /** Replaces the current connection, for example after a login. */
  async connect() {
    this.#connection.abort();
    const connection = (this.#connection = new AbortController());
    const status = await this.#read(connection);
    if (connection !== this.#connection) return;
    this.#subscriber.onLost(status);
    setTimeout(() => connection === this.#connection && this.connect(), RETRY_MS);
  }

  /** @param {AbortController} connection */
  async #read(connection) {
    const arm = () => setTimeout(() => connection.abort(), STALL_MS);
    let watchdog = arm();
    try {
      const reply = await fetch('api/v1/events',
        { headers: this.#subscriber.headers(), signal: connection.signal, cache: 'no-store' });
      if (!reply.ok || !reply.body) return reply.status;
      const reader = reply.body.pipeThrough(new TextDecoderStream()).getReader();
      for (let rest = ''; ;) {
        const { value, done } = await reader.read();
        if (done) return 0;
        clearTimeout(watchdog);
        watchdog = arm();
        const events = (rest + value).split('\n\n');
        rest = events.pop() ?? '';
        for (const event of events.filter((text) => text.startsWith('data: '))) {
          // A microtask keeps the subscriber's exceptions from being taken for network errors.
          queueMicrotask(() => this.#subscriber.onSnapshot(JSON.parse(event.slice(6))));
        }
      }
    } catch {
      return 0;
    } finally {
      clearTimeout(watchdog);
    }
  }
}
