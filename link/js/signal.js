/**
 * Calls listener when the signal is aborted, at once if it already is. It returns the function
 * that removes the listener.
 * @param {AbortSignal | undefined} signal
 * @param {(reason: unknown) => void} listener
 * @returns {() => void}
 */
export function whenAborted(signal, listener) {
  const abort = () => listener(signal?.reason);
  if (signal?.aborted) abort();
  else signal?.addEventListener('abort', abort, { once: true });
  return () => signal?.removeEventListener('abort', abort);
}

/**
 * Waits for a promise, but rejects as soon as the signal is aborted.
 * @template T
 * @param {Promise<T>} promise
 * @param {AbortSignal | undefined} signal
 * @returns {Promise<T>}
 */
export function unlessAborted(promise, signal) {
  return new Promise((resolve, reject) => {
    const forget = whenAborted(signal, reject);
    promise.then(resolve, reject).finally(forget);
  });
}
