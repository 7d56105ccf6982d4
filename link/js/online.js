/** @type {Set<() => void>} */
const waiting = new Set();

function notify() {
  for (const listener of [...waiting]) listener();
}

/**
 * Calls listener when the browser is online again. Connections from before are probably dead, and
 * new ones will probably work. It returns the function that removes the listener.
 * @param {() => void} listener
 * @returns {() => void}
 */
export function whenOnline(listener) {
  if (waiting.size === 0) globalThis.addEventListener?.('online', notify);
  waiting.add(listener);
  return () => {
    waiting.delete(listener);
    if (waiting.size === 0) globalThis.removeEventListener?.('online', notify);
  };
}
