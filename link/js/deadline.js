import { KalamError, Silence } from './error.js';
import { whenOnline } from './online.js';
import { unlessAborted, whenAborted } from './signal.js';

/** @import { Request, Session } from './session.js' */

/** For so many characters of a request's body an attempt gets one more period to send it. */
const charactersPerPeriod = 256 << 10;

/** setTimeout fires at once if the delay in ms is longer than this. */
const longestTimer = 2 ** 31 - 1;

/**
 * Ends the attempts of one request when the server is silent. Time is counted in periods of the
 * option `timeout`. Each attempt that runs out of time doubles the time of the next one.
 *
 * A statement may rightly take any time. After each silent period the server is asked whether it
 * runs the statement, and the attempt goes on if it does. In a cluster another node may get that
 * question, which is why the time also grows for statements.
 */
export class Deadline {
  #session;
  #key;
  #asks; // the server is asked before an attempt is given up
  #upload; // periods for sending the body
  #allowed = 1; // further periods

  /**
   * @param {Session} session
   * @param {Request} [request] default: a small one that is answered without delay
   */
  constructor(session, { path, body, key } = { path: '' }) {
    this.#session = session;
    this.#key = key ?? '';
    this.repeatable = body === undefined || Boolean(key);
    this.#asks = path === '/v1/sql' || path === '/v1/writes' || !this.repeatable;
    this.#upload = Math.floor((body?.length ?? 0) / charactersPerPeriod);
  }

  /**
   * Makes one attempt.
   * @template T
   * @param {AbortSignal} call ends the attempt too
   * @param {(signal: AbortSignal, heard: () => void) => Promise<T>} attempt calls heard when data
   *   arrives
   * @returns {Promise<T>}
   */
  async watch(call, attempt) {
    call.throwIfAborted();
    const connection = new AbortController();
    const period = Math.min(this.#session.settings.timeout ?? 10_000, longestTimer);
    let periods = 0; // of silence
    /** @type {ReturnType<typeof setTimeout> | undefined} */
    let timer;
    let over = false;
    const expire = async () => {
      const expired = timer;
      const silence = await this.#judge(++periods - this.#upload, connection.signal);
      if (over || timer !== expired) return; // data has arrived meanwhile
      if (silence) connection.abort(silence);
      else timer = setTimeout(expire, period);
    };
    const heard = () => {
      periods = 0;
      clearTimeout(timer);
      if (!over) timer = setTimeout(expire, period);
    };
    const forgetCall = whenAborted(call, (reason) => connection.abort(reason));
    const forgetOnline = whenOnline(() => this.repeatable && connection.abort(new Error('the network has changed')));
    try {
      heard();
      return await unlessAborted(attempt(connection.signal, heard), connection.signal);
    } finally {
      over = true;
      clearTimeout(timer);
      forgetCall();
      forgetOnline();
    }
  }

  /**
   * Returns the error that ends an attempt after so many silent periods, or undefined if it goes on.
   * @param {number} periods
   * @param {AbortSignal} signal
   * @returns {Promise<Silence | undefined>}
   */
  async #judge(periods, signal) {
    if (periods < 1) return undefined;
    if (this.#asks) {
      try {
        const { running } = await this.#session.ask({ path: `/v1/sql/running?key=${encodeURIComponent(this.#key)}` }, signal);
        if (running) return undefined;
      } catch (error) {
        if (!(error instanceof KalamError)) return new Silence(false);
      }
    }
    if (!this.repeatable || periods < this.#allowed) return undefined;
    this.#allowed *= 2;
    return new Silence(this.#asks);
  }
}
