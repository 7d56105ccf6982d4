import { KalamError, mayPass } from './error.js';
import { randomKey } from './key.js';
import { patienceEnds } from './retry.js';
import { whenAborted } from './signal.js';

/** @import { Request, Session } from './session.js' */

/**
 * The rows of a write that may share a request with others: JSON objects separated by commas, and
 * the path that takes them.
 * @typedef {{ path: string, text: string, count: number }} Rows
 */

/**
 * @typedef {object} Write
 * @property {Request} request that sends it alone
 * @property {Rows | undefined} rows
 * @property {number} called performance.now() at the call
 * @property {boolean} aborted
 * @property {() => void} onAbort
 * @property {(reply: any) => void} resolve
 * @property {(error: unknown) => void} reject
 */

/** Limits of a request that carries several writes. */
const most = { rows: 1000, characters: 256 << 10 };

/**
 * Sends writes in the order of the calls. Only one request is in progress at a time, so neither a
 * retry nor the network can reorder them. Consecutive writes of rows that wait for the same table
 * and mode are sent as one atomic request and share its round trip and its commit.
 */
export class WriteQueue {
  #session;
  /** @type {Write[]} */
  #waiting = [];
  #sending = false;
  /** @type {{ since: number, error: unknown } | undefined} the outage that ended the last request */
  #outage;

  /** @param {Session} session */
  constructor(session) {
    this.#session = session;
  }

  /**
   * Sends a write after those that were added before, and returns its reply.
   * @param {Request} request
   * @param {AbortSignal | undefined} signal
   * @param {Rows} [rows]
   * @returns {Promise<any>}
   */
  add(request, signal, rows) {
    if (this.#session.settings.ordered === false) return this.#session.send(request, signal);
    let forget = () => {};
    return new Promise((resolve, reject) => {
      /** @type {Write} */
      const write = { request, rows, called: performance.now(), aborted: false, onAbort() {}, resolve, reject };
      forget = whenAborted(signal, (reason) => {
        write.aborted = true;
        write.onAbort();
        reject(reason);
      });
      this.#waiting.push(write);
      if (!this.#sending) this.#drain();
    }).finally(() => forget());
  }

  async #drain() {
    this.#sending = true;
    while (this.#waiting.length > 0) await this.#write(this.#take());
    this.#sending = false;
    this.#outage = undefined;
  }

  /** Removes the next write from the queue, with those that can share its request. */
  #take() {
    const path = this.#waiting[0]?.rows?.path;
    let writes = 0;
    let count = 0;
    let characters = 0;
    for (const { rows } of this.#waiting) {
      if (!rows || rows.path !== path) break;
      count += rows.count;
      characters += rows.text.length;
      if (count > most.rows || characters > most.characters) break;
      writes++;
    }
    return this.#waiting.splice(0, Math.max(writes, 1));
  }

  /**
   * Sends writes as one request and settles them. If the server refuses it nothing was written, and
   * its halves are sent in turn: each write gets the answer that it would have got alone.
   * @param {Write[]} taken
   * @returns {Promise<void>}
   */
  async #write(taken) {
    const writes = taken.filter((write) => !write.aborted);
    if (writes.length === 0) return;
    try {
      const reply = await this.#send(writes);
      for (const { rows, resolve } of writes) resolve(writes.length > 1 ? { ...reply, row_count: rows?.count } : reply);
    } catch (error) {
      if (writes.length > 1 && concernsRows(error)) {
        await this.#write(writes.splice(0, writes.length >> 1));
        await this.#write(writes);
      } else {
        for (const { reject } of writes) reject(error);
      }
    }
  }

  /**
   * The time that writes have waited in the queue during an outage counts toward their patience.
   * @param {Write[]} writes
   */
  async #send(writes) {
    const session = this.#session;
    const last = /** @type {Write} */ (writes.at(-1));
    const patience = { since: Math.max(this.#outage?.since ?? Infinity, last.called) };
    if (this.#outage && performance.now() > patienceEnds(session, patience)) throw this.#outage.error;
    const abandoned = new AbortController();
    for (const write of writes) write.onAbort = () => writes.every((other) => other.aborted) && abandoned.abort();
    try {
      const reply = await session.send(writes.length > 1 ? merged(writes) : last.request, abandoned.signal, patience);
      this.#outage = undefined;
      return reply;
    } catch (error) {
      const slow = error instanceof KalamError && error.code === 'timeout'; // concerns this write alone
      if (slow || !mayPass(error)) this.#outage = undefined;
      else if (!abandoned.signal.aborted) this.#outage = { since: this.#outage?.since ?? patience.since, error };
      throw error;
    }
  }
}

/**
 * @param {Write[]} writes
 * @returns {Request}
 */
function merged(writes) {
  return { path: `${writes[0]?.rows?.path}&atomic=true`, body: `[${writes.map(({ rows }) => rows?.text).join(',')}]`, key: randomKey() };
}

/**
 * Reports whether a request was certainly not applied, for a reason that may not apply to all of
 * its rows. Status 499 is a cancelled request, whose outcome is unknown.
 * @param {unknown} error
 */
function concernsRows(error) {
  return error instanceof KalamError && !mayPass(error) && error.status >= 400 && error.status < 499 && error.status !== 401;
}

const query = /^(?:[\s(]|--.*\n|\/\*(?:[^*]|\*(?!\/))*\*\/)*(?:select|with|from|values|table|show|describe|explain|pivot|unpivot)\b/i;
const change = /\b(?:insert|update|delete|merge)\b|;\s*\S/i;

/**
 * Reports whether sql is certainly a single query, which does not wait for writes or delay them.
 * @param {string} sql
 */
export function isQuery(sql) {
  return query.test(sql) && !change.test(sql);
}
