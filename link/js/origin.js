import { KalamError } from './error.js';

/**
 * Throws if the server does not allow pages of this origin. A browser does not say why a request
 * failed: the error page of a proxy, which lacks the CORS headers, looks the same. So the server is
 * asked with a request whose refusal every page may read.
 * @param {string} address of a server, after a request to it has failed
 */
export async function admitted(address) {
  const origin = globalThis.location?.origin;
  if (!origin || origin === new URL(address).origin) return;
  const reply = await fetch(`${address}/health?origin`, { signal: AbortSignal.timeout(5000) }).then((r) => r.json()).catch(() => undefined);
  if (reply?.error?.code === 'forbidden') throw new KalamError(reply.error, 403);
}
