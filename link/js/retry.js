import { askedPause, mayPass, Silence } from './error.js';
import { whenOnline } from './online.js';

/** @import { ClientOptions } from './index.js' */
/** @import { Session } from './session.js' */

/**
 * Returns the pause in ms after the n-th failure in a row, from 0. It is random, so that the
 * clients of a server that restarts do not all come back at the same moment, and not shorter than
 * the server asks for. The random part grows from that time, or the clients that were refused
 * together would return together.
 * @param {Required<ClientOptions>['backoff']} backoff
 * @param {number} n
 * @param {unknown} [error]
 */
export function pause(backoff, n, error) {
  const asked = askedPause(error);
  return asked + Math.random() * Math.min(backoff.longest, Math.max(backoff.first, asked) * 2 ** n);
}

/**
 * Waits for so many ms, or until the browser is online again. If the signal is aborted first it
 * rejects with the reason.
 * @param {number} ms
 * @param {AbortSignal | undefined} signal
 * @returns {Promise<void>}
 */
export function wait(ms, signal) {
  return new Promise((resolve, reject) => {
    signal?.throwIfAborted();
    const end = () => {
      clearTimeout(timer);
      forget();
      signal?.removeEventListener('abort', end);
      if (signal?.aborted) reject(signal.reason);
      else resolve();
    };
    const timer = setTimeout(end, ms);
    const forget = whenOnline(end);
    signal?.addEventListener('abort', end);
  });
}

/**
 * For how many ms failed requests are repeated: fewer if there was never a reply, because the
 * address is probably wrong.
 */
const defaultPatience = { reached: 30_000, unreached: 10_000 };

/**
 * The time of a request's first failure, as performance.now(); Infinity if there was none.
 * @typedef {{ since: number }} Patience
 */

/**
 * Returns the time after which a request is not repeated.
 * @param {Session} session
 * @param {Patience} patience
 * @returns {number}
 */
export function patienceEnds({ settings, outage }, { since }) {
  return since + (settings.patience ?? defaultPatience[outage.reached ? 'reached' : 'unreached']);
}

/**
 * Calls attempt until it succeeds, fails with an error that will not pass, or patience has ended.
 * @template T
 * @param {Session} session
 * @param {AbortSignal} signal
 * @param {() => Promise<T>} attempt
 * @param {Patience} [patience] is updated
 * @returns {Promise<T>}
 */
export async function again(session, signal, attempt, patience = { since: Infinity }) {
  for (let n = 0; ; n++) {
    const began = performance.now();
    try {
      return await attempt();
    } catch (error) {
      if (signal.aborted || !mayPass(error)) throw error;
      const now = performance.now();
      patience.since = error instanceof Silence && error.reachable ? now : Math.min(patience.since, now);
      const ms = pause(session.settings.backoff, n, error);
      if (now + ms > patienceEnds(session, patience)) throw error;
      session.outage.note(error, began);
      await wait(ms, signal);
    }
  }
}
