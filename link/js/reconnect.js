import { askedPause, isProxyFailure, isRateLimited, mayPass } from './error.js';
import { patienceEnds, pause, wait } from './retry.js';
import { isUnauthorized } from './tokens.js';

/** @import { Session } from './session.js' */

/**
 * Returns the events of one connection after another. It ends only with an error.
 * @template T
 * @param {Session} session
 * @param {AbortSignal} signal
 * @param {() => AsyncIterable<T>} connect
 * @param {(error: unknown) => void} [lost] is called before each pause between two connections
 * @returns {AsyncGenerator<T, void, void>}
 */
export async function* reconnecting(session, signal, connect, lost) {
  const refused = { since: Infinity }; // since when the token function has had no valid token
  for (let failures = 0; ; failures++) {
    const began = performance.now();
    let received = false;
    let failure;
    try {
      signal.throwIfAborted();
      for await (const event of connect()) {
        received = true;
        yield event;
      }
    } catch (error) {
      signal.throwIfAborted();
      if (received) refused.since = Infinity;
      if (session.tokens?.hasExpired(error)) continue;
      if (isUnauthorized(error)) refused.since = Math.min(refused.since, performance.now());
      if (!mayPass(error) && !isProxyFailure(error)) throw error;
      if (isUnauthorized(error) && performance.now() >= patienceEnds(session, refused)) throw error;
      failure = error;
      session.outage.note(error, received ? performance.now() : began);
    }
    // A server under load may accept a connection and end it soon afterward.
    if (received && performance.now() - began >= session.settings.backoff.longest) failures = 0;
    signal.throwIfAborted();
    lost?.(failure);
    const paused = wait(pause(session.settings.backoff, failures, failure), signal);
    // A new WebSocket would add to the load, or use up the one request that the limit allows after
    // the pause.
    await (isRateLimited(failure) || askedPause(failure) > 0 ? session.lines.keepOpen(paused) : paused);
  }
}
