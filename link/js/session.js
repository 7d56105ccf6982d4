import { Deadline } from './deadline.js';
import { Deliveries } from './deliveries.js';
import { checkHeader, checkRefusedHeader, isUnconnected, KalamError, refusalOf } from './error.js';
import { parse } from './json.js';
import { Lines } from './lines.js';
import { admitted } from './origin.js';
import { again } from './retry.js';
import { whenAborted } from './signal.js';
import { Tokens } from './tokens.js';
import { WriteQueue } from './writes.js';

/** @import { Client } from './client.js' */
/** @import { Patience } from './retry.js' */
/** @import { Token } from './index.js' */

/**
 * A request with a JSON reply. It is a GET if it has no body. One with a body is repeated only if
 * it has an idempotency key.
 * @typedef {{ path: string, body?: string, key?: string, method?: string,
 *   observe?: (headers: Headers) => void, delivered?: Delivered }} Request
 */

/**
 * Counts the attempts that may have reached the server, except those with refused credentials.
 * @typedef {{ count: number }} Delivered
 */

/**
 * Everything that a client does on behalf of one user. A request keeps the session in which it was
 * made, so it is never sent with the credentials of the next user.
 */
export class Session {
  /** @type {KalamError | undefined} why nothing is sent any more */
  ended;
  deliveries = new Deliveries();
  /** @type {Map<string, import('./batcher.js').Batcher>} by the path of their table */
  batchers = new Map();
  /** @type {Set<AbortController>} */
  #calls = new Set();

  /**
   * @param {Client} client
   * @param {Record<string, string>} headers
   * @param {Token | null | undefined} token
   */
  constructor({ address, settings, outage }, headers, token) {
    if (token && typeof token !== 'string' && typeof token !== 'function') {
      throw new TypeError('a token is a string, or a function that returns a string or a promise of one');
    }
    this.address = address;
    this.settings = settings;
    this.outage = outage;
    this.token = token;
    this.headers = { ...headers, ...(typeof token === 'string' && { Authorization: `Bearer ${token}` }) };
    for (const [name, value] of Object.entries(this.headers)) checkHeader(name, value);
    this.tokens = typeof token === 'function' ? new Tokens(token) : undefined;
    this.lines = new Lines(this);
    this.writes = new WriteQueue(this);
  }

  /** Aborts all requests, and the connections of all live queries. */
  end() {
    this.ended = new KalamError({
      code: 'user_changed', message: 'the user changed before the request was answered', hint: 'a write that was already sent may have been applied',
    }, 0);
    for (const call of this.#calls) call.abort(this.ended);
    this.lines.close(this.ended);
  }

  /**
   * Returns a signal that is aborted with the given one or at the end of the session. The caller
   * calls release when it no longer needs it.
   * @param {AbortSignal | undefined} signal
   */
  begin(signal) {
    const call = new AbortController();
    const forget = whenAborted(signal, (reason) => call.abort(reason));
    if (this.ended) call.abort(this.ended);
    this.#calls.add(call);
    const release = () => {
      forget();
      this.#calls.delete(call);
    };
    return { signal: call.signal, release };
  }

  /**
   * Sends a request, again if it fails for a reason that may pass, and returns the reply.
   * @param {Request} request
   * @param {AbortSignal} [signal]
   * @param {Patience} [patience]
   * @param {unknown} [refusal] an earlier answer that counts as the failure of the first attempt
   * @returns {Promise<any>}
   */
  async send(request, signal, patience, refusal) {
    const call = this.begin(signal);
    const deadline = new Deadline(this, request);
    const refusals = refusal && deadline.repeatable ? [refusal] : [];
    const attempt = () => (refusals.length > 0 ? Promise.reject(refusals.pop()) : this.#attempt(request, deadline, call.signal));
    try {
      return await (deadline.repeatable ? again(this, call.signal, attempt, patience) : attempt());
    } finally {
      call.release();
    }
  }

  /**
   * Sends a request that the server answers without delay once, and returns the reply.
   * @param {Request} request
   * @param {AbortSignal} [signal]
   */
  async ask(request, signal) {
    const call = this.begin(signal);
    try {
      return await this.#attempt(request, new Deadline(this), call.signal);
    } finally {
      call.release();
    }
  }

  /**
   * @param {Request} request
   * @param {Deadline} deadline
   * @param {AbortSignal} call
   * @returns {Promise<any>}
   */
  #attempt({ path, body, key, observe, delivered, method = body === undefined ? 'GET' : 'POST' }, deadline, call) {
    const headers = { ...(body && { 'Content-Type': 'application/json' }), ...(key && { 'Idempotency-Key': key }) };
    return deadline.watch(call, async (signal, heard) => {
      const response = await this.fetch(path, { method, headers, body, signal }, observe, delivered);
      return parse(await textOf(response, heard));
    });
  }

  /**
   * Sends one request without a deadline. A refusal by the server is a KalamError.
   * @param {string} path
   * @param {RequestInit} init
   * @param {Request['observe']} [observe]
   * @param {Delivered} [delivered] is updated
   * @returns {Promise<Response>}
   */
  async fetch(path, init, observe, delivered = { count: 0 }) {
    /** @param {Record<string, string>} [authorization] */
    const attempt = async (authorization) => {
      if (this.ended) throw this.ended;
      const response = await this.#fetch(path, { ...init, headers: { ...this.headers, ...authorization, ...init.headers } }, delivered);
      observe?.(response.headers);
      if (response.ok) {
        this.outage.end();
        return response;
      }
      this.outage.reached = true;
      throw await refusalOf(response, this.settings.integers);
    };
    return this.tokens ? this.tokens.send(attempt, init.signal ?? undefined) : attempt();
  }

  /**
   * @param {string} path
   * @param {RequestInit} init
   * @param {Delivered} delivered
   */
  async #fetch(path, init, delivered) {
    const send = this.settings.fetch ?? fetch;
    delivered.count++;
    try {
      const response = await send(this.address + path, init);
      if (response.status === 401) delivered.count--;
      return response;
    } catch (error) {
      if (isUnconnected(error)) delivered.count--;
      checkRefusedHeader(error);
      if (!init.signal?.aborted && !this.outage.reached && !this.settings.fetch) await admitted(this.address);
      throw error;
    }
  }
}

/**
 * Reads the body of a response.
 * @param {Response} response
 * @param {() => void} heard is called whenever data arrives
 */
async function textOf(response, heard) {
  heard();
  const reader = response.body?.getReader?.();
  if (!reader) return response.text(); // the fetch of the options may have no streams
  const decoder = new TextDecoder();
  let text = '';
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    heard();
    text += decoder.decode(part.value, { stream: true });
  }
  return text;
}
