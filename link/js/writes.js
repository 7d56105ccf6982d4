import { askedPause, errorOf, KalamError, mayPass } from './error.js';
import { randomKey } from './key.js';
import { patienceEnds } from './retry.js';
import { unlessAborted, whenAborted } from './signal.js';

/** @import { Request, Session } from './session.js' */

/**
 * @typedef {object} Write
 * @property {Request} request
 * @property {object | undefined} shared the write in POST /v1/writes, without its body and key;
 *   undefined if it needs a request of its own
 * @property {AbortSignal | undefined} signal
 * @property {import('./deliveries.js').Delivery} delivery
 * @property {number} called performance.now() at the call
 * @property {KalamError} [refusal] its answer in a shared request, if that may pass
 * @property {(reply: any) => void} resolve
 * @property {(error: unknown) => void} reject
 */

/** Limits of the writes in one request. The server takes 1 MiB, and a character up to 3 bytes. */
const most = { writes: 256, characters: 256 << 10 };

/**
 * Sends writes in the order of the calls. Only one request is in progress at a time, so neither a
 * retry nor the network can reorder them. The writes that queue up meanwhile share the next request.
 */
export class WriteQueue {
  #session;
  /** @type {Write[]} not sent yet */
  #waiting = [];
  #running = false;
  #shares = true; // false: the server has no POST /v1/writes
  #size = most.writes; // of the next request; smaller after a failure, at which the server stops
  /** @type {{ since: number, error: unknown } | undefined} the outage that ended the last request */
  #outage;

  /** @param {Session} session */
  constructor(session) {
    this.#session = session;
  }

  /**
   * Sends a write after those that were added before, and returns its reply.
   * @param {Request} request
   * @param {Write['shared']} shared
   * @param {AbortSignal | undefined} signal
   * @returns {Promise<any>}
   */
  add(request, shared, signal) {
    const delivery = this.#session.deliveries.begin(request.body);
    const answered = () => (delivery.uploading = false);
    if (this.#session.settings.ordered === false) {
      delivery.sent = true;
      return this.#session.send(request, signal).finally(answered);
    }
    if (!request.key || !request.body) shared = undefined;
    const reply = new Promise((resolve, reject) => this.#waiting.push({ request, shared, signal, delivery, called: performance.now(), resolve, reject }));
    if (!this.#running) {
      this.#running = true;
      queueMicrotask(() => void this.#run());
    }
    return unlessAborted(reply, signal).finally(answered);
  }

  async #run() {
    while (this.#waiting.length > 0) {
      const writes = this.#waiting.splice(0, this.#count()).filter((write) => this.#isWanted(write));
      for (const { delivery } of writes) delivery.sent = true;
      if (writes.length > 1) this.#waiting.unshift(...await this.#sendTogether(writes));
      else if (writes[0]) await this.#sendAlone(writes[0]);
    }
    this.#running = false;
    this.#outage = undefined;
  }

  /** Returns how many of the waiting writes go into the next request. */
  #count() {
    let count = 0;
    let characters = 0;
    for (const { request, shared } of this.#waiting) {
      characters += request.path.length + (request.body?.length ?? 0) + (request.key?.length ?? 0);
      if (!this.#shares || !shared || count === this.#size || characters > most.characters) break;
      count++;
    }
    return Math.max(count, 1);
  }

  /**
   * Rejects a write that was aborted or has run out of patience, and reports whether it is sent.
   * @param {Write} write
   */
  #isWanted(write) {
    if (write.signal?.aborted) write.reject(write.signal.reason);
    else if (this.#outage && performance.now() > patienceEnds(this.#session, this.#patienceOf(write))) write.reject(this.#outage.error);
    else return true;
    return false;
  }

  /**
   * The time that a write has waited in the queue during an outage counts toward its patience.
   * @param {Write} write
   */
  #patienceOf({ called }) {
    return { since: Math.max(this.#outage?.since ?? Infinity, called) };
  }

  /** @param {Write} write */
  async #sendAlone(write) {
    await this.#send(write.request, write.signal, write).then(write.resolve, write.reject);
    this.#size = Math.max(this.#size, 2);
  }

  /**
   * Sends writes in one request, and returns those that have to be sent again.
   * @param {Write[]} writes
   */
  async #sendTogether(writes) {
    const call = new AbortController();
    const listeners = [...new Set(writes.map((write) => write.signal))].map((signal) => whenAborted(signal, (reason) => call.abort(reason)));
    const request = { path: '/v1/writes', body: `{"writes":[${writes.map(textOf).join()}]}`, key: randomKey() };
    const first = /** @type {Write} */ (writes[0]);
    try {
      const { answers } = await this.#send(request, call.signal, first);
      if (!answers?.length) throw new SyntaxError('the reply has no answers');
      this.#size = answers.length < writes.length ? answers.length : Math.min(2 * this.#size, most.writes);
      return writes.filter((write, i) => !answers[i] || !this.#settle(write, answers[i]));
    } catch (error) {
      if (call.signal.aborted) return writes;
      if (this.#outage?.error === error) { // later writes have patience of their own
        first.reject(error);
        return writes.slice(1);
      }
      // an older server, a proxy or a limit refuses the request, which says nothing about its writes
      if (error instanceof KalamError && [404, 405].includes(error.status)) this.#shares = false;
      return writes.map((write) => ({ ...write, shared: undefined }));
    } finally {
      for (const forget of listeners) forget();
    }
  }

  /**
   * Ends a write with its answer, and reports whether that is final. After an error that may pass
   * the write is repeated in a request of its own, after a pause.
   * @param {Write} write
   * @param {{ status: number, body: any }} answer
   */
  #settle(write, { status, body }) {
    const error = status < 300 ? undefined : errorOf(body, status, this.#session.settings.integers);
    if (!error) write.resolve(body);
    else if (mayPass(error)) [write.shared, write.refusal] = [undefined, error];
    else write.reject(error);
    return write.shared !== undefined;
  }

  /**
   * @param {Request} request
   * @param {AbortSignal | undefined} signal
   * @param {Write} first of the request's writes
   */
  async #send(request, signal, first) {
    const patience = this.#patienceOf(first);
    // A pause that the server has asked for outlasts the write that has given up.
    const refusal = first.refusal ?? (askedPause(this.#outage?.error) > 0 ? this.#outage?.error : undefined);
    try {
      const reply = await this.#session.send(request, signal, patience, refusal);
      this.#outage = undefined;
      return reply;
    } catch (error) {
      if (signal?.aborted) throw error;
      const slow = error instanceof KalamError && error.code === 'timeout'; // concerns this write alone
      this.#outage = slow || !mayPass(error) ? undefined : { since: this.#outage?.since ?? patience.since, error };
      throw error;
    }
  }
}

/**
 * Returns a write as JSON for POST /v1/writes. The body stays the same text, as its idempotency key
 * requires.
 * @param {Write} write
 */
function textOf({ request, shared }) {
  return `${JSON.stringify({ ...shared, idempotency_key: request.key }).slice(0, -1)},"body":${request.body}}`;
}

const query = /^(?:[\s(]|--.*\n|\/\*(?:[^*]|\*(?!\/))*\*\/)*(?:select|with|from|values|table|show|describe|explain|pivot|unpivot)\b/i;
const change = /\b(?:insert|update|delete|merge)\b|;\s*\S/i;
const take = /^(?:\s|--.*\n|\/\*(?:[^*]|\*(?!\/))*\*\/)*take\b(?:[^;"]|"[^"]*")*(?:;\s*)?$/i;

/**
 * Reports whether sql keeps its order among the writes. TAKE does not, because it would block the
 * writes whose jobs it waits for.
 * @param {string} sql
 */
export function isOrdered(sql) {
  return !isQuery(sql) && !take.test(sql);
}

/**
 * Reports whether sql is certainly a single query, which does not wait for writes or delay them.
 * @param {string} sql
 */
function isQuery(sql) {
  return query.test(sql) && !change.test(sql);
}

/**
 * Returns a statement as a write that may share a request, or undefined. Only a single INSERT,
 * UPDATE or DELETE without RETURNING may: its answer is small, and it can be repeated after the
 * writes that follow it.
 * @param {string} sql
 */
export function sharedOf(sql) {
  return /^\s*(?:insert|update|delete)\b/i.test(sql) && !/\breturning\b|;\s*\S/i.test(sql) ? { type: 'sql' } : undefined;
}
