import { KalamError, mayPass } from './error.js';
import { patienceEnds } from './retry.js';
import { unlessAborted } from './signal.js';

/** @import { Request, Session } from './session.js' */

/**
 * Sends writes in the order of the calls. Only one request is in progress at a time, so neither a
 * retry nor the network can reorder them. Writes do not share a request, because the rows of one
 * request reach subscribers by partition.
 */
export class WriteQueue {
  #session;
  /** @type {Promise<unknown>} settles after all writes that were added, and never rejects */
  #last = Promise.resolve();
  #unfinished = 0;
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
   * @returns {Promise<any>}
   */
  add(request, signal) {
    if (this.#session.settings.ordered === false) return this.#session.send(request, signal);
    const called = performance.now();
    const reply = this.#last.then(() => this.#send(request, signal, called));
    const finish = () => {
      if (--this.#unfinished === 0) this.#outage = undefined;
    };
    this.#unfinished++;
    this.#last = reply.then(finish, finish);
    return unlessAborted(reply, signal);
  }

  /**
   * The time that a write has waited in the queue during an outage counts toward its patience.
   * @param {Request} request
   * @param {AbortSignal | undefined} signal
   * @param {number} called performance.now() at the call
   */
  async #send(request, signal, called) {
    signal?.throwIfAborted();
    const session = this.#session;
    const patience = { since: Math.max(this.#outage?.since ?? Infinity, called) };
    if (this.#outage && performance.now() > patienceEnds(session, patience)) throw this.#outage.error;
    try {
      const reply = await session.send(request, signal, patience);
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

const query = /^(?:[\s(]|--.*\n|\/\*(?:[^*]|\*(?!\/))*\*\/)*(?:select|with|from|values|table|show|describe|explain|pivot|unpivot)\b/i;
const change = /\b(?:insert|update|delete|merge)\b|;\s*\S/i;

/**
 * Reports whether sql is certainly a single query, which does not wait for writes or delay them.
 * @param {string} sql
 */
export function isQuery(sql) {
  return query.test(sql) && !change.test(sql);
}
