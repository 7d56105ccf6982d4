import { asTemporary, checkHeader, KalamError } from './error.js';
import { unlessAborted } from './signal.js';

/** @import { Session } from './session.js' */

/**
 * The bearer tokens of a client. The last one is used until it is about to expire, or the server
 * refuses it.
 */
export class Tokens {
  #source;
  /** @type {Promise<string> | undefined} */
  #last;

  /** @param {() => string | Promise<string>} source */
  constructor(source) {
    this.#source = source;
  }

  get last() {
    return this.#last;
  }

  /**
   * Returns another token than the one that was used. All who ask for it at once get the same.
   * @param {Promise<string> | undefined} used
   */
  other(used) {
    if (this.#last && this.#last !== used) return this.#last;
    const next = Promise.resolve().then(this.#source).then((token) => {
      checkHeader('Authorization', `Bearer ${token}`);
      return token;
    });
    next.catch(() => {
      if (this.#last === next) this.#last = undefined; // the next request asks again
    });
    this.#last = next;
    return next;
  }

  /**
   * Sends a request with the last token and, if the server refuses that, once more with a new one.
   * If the function has no token yet, or still one that has expired, the error is temporary.
   * @param {(headers: Record<string, string>) => Promise<Response>} send rejects with a refusal
   * @param {AbortSignal | undefined} signal
   */
  async send(send, signal) {
    const used = this.other(undefined);
    try {
      return await send({ Authorization: `Bearer ${await this.#await(used, signal)}` });
    } catch (error) {
      if (!isUnauthorized(error)) throw error;
    }
    const token = await this.#await(this.other(used), signal);
    try {
      return await send({ Authorization: `Bearer ${token}` });
    } catch (error) {
      throw isUnauthorized(error) && (!token || /expired/.test(error.message)) ? asTemporary(error) : error;
    }
  }

  /**
   * Waits for a token. If the request ends first the next one calls the function again: this call
   * may never return.
   * @param {Promise<string>} token
   * @param {AbortSignal | undefined} signal
   */
  async #await(token, signal) {
    try {
      return await unlessAborted(token, signal);
    } catch (error) {
      if (this.#last === token) this.#last = undefined;
      throw error instanceof KalamError || signal?.aborted ? error : asTemporary(error);
    }
  }

  /**
   * Gives a live query with a request of its own another token than the one that was used, and
   * returns that. If it fails the server ends the live query, which then connects again.
   * @param {Session} session
   * @param {string} id of the live query
   * @param {Promise<string> | undefined} used
   */
  renewStream(session, id, used) {
    const next = this.other(used);
    next.then(() => session.ask({ path: `/v1/subscriptions/${encodeURIComponent(id)}/renew`, body: '' })).catch(() => undefined);
    return next;
  }

  /**
   * Whether an error has ended a live query that goes on with a new token.
   * @param {unknown} error
   */
  hasExpired(error) {
    return error instanceof KalamError && error.code === 'unauthorized' && error.status === 0;
  }
}

/**
 * @param {unknown} error
 * @returns {error is KalamError}
 */
export function isUnauthorized(error) {
  return error instanceof KalamError && error.status === 401;
}

/** The token of a signed-out client. Without it, a server without a password would see root. */
export const anonymous = 'anonymous';
