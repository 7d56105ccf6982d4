import { parse } from './json.js';
import { resultOf } from './result.js';

/** @import { ClientOptions, Conflict, Result } from './index.js' */

/** A refusal by the server. */
export class KalamError extends Error {
  /**
   * @param {any} error as the server sends it
   * @param {number} status
   * @param {Result[]} [results]
   */
  constructor(error, status, results = []) {
    super(error.hint ? `${error.code}: ${error.message} (${error.hint})` : `${error.code}: ${error.message}`);
    this.name = 'KalamError';
    this.code = /** @type {string} */ (error.code);
    this.hint = /** @type {string} */ (error.hint ?? '');
    this.sqlstate = /** @type {string} */ (error.sqlstate ?? '');
    this.detail = /** @type {string} */ (error.detail ?? '');
    this.constraint = /** @type {string} */ (error.constraint ?? '');
    this.schema = /** @type {string} */ (error.schema ?? '');
    this.table = /** @type {string} */ (error.table ?? '');
    this.column = /** @type {string} */ (error.column ?? '');
    this.status = status;
    this.statement = Number(error.statement ?? 0);
    // The default is the value of Retry-After, which an answer on a WebSocket lacks.
    this.retryAfter = Number(error.retry_after ?? (error.code === 'overloaded' && status === 503 ? 1 : 0));
    this.rowsKept = Number(error.rows_kept ?? 0);
    this.results = results;
    const { key, row = 0, current_version: version = null } = error.conflict ?? {};
    /** @type {Conflict | undefined} */
    this.conflict = error.conflict && { key, row, currentVersion: version === null ? null : BigInt(version) };
  }
}

/** A writer has stopped. */
export class WriterError extends Error {
  /**
   * @param {number} stored
   * @param {number} uncertain
   * @param {unknown} cause
   */
  constructor(stored, uncertain, cause) {
    const more = uncertain > 0 ? `, and possibly ${uncertain} more` : '';
    super(`the writer stopped (rows stored: ${stored}${more}): ${cause instanceof Error ? cause.message : String(cause)}`, { cause });
    this.name = 'WriterError';
    this.stored = stored;
    this.uncertain = uncertain;
  }
}

/** Ends an attempt during which the server was silent. */
export class Silence extends Error {
  /** @param {boolean} reachable the server has answered another request meanwhile */
  constructor(reachable) {
    super('the server was silent for too long');
    this.reachable = reachable;
  }
}

const passing = new Set(['shutting_down', 'overloaded', 'rate_limited', 'timeout']);

/** 499 says that the request was cut on its way. Cloudflare answers 520 to 524 in place of 502 and 504. */
const passingStatus = new Set([408, 429, 499, 502, 503, 504, 520, 521, 522, 523, 524]);

/** @type {WeakSet<Error>} */
const temporary = new WeakSet();

/** @type {WeakSet<Error>} errors that have failed a transaction */
const final = new WeakSet();

/** A header that cannot be sent. Unlike the other TypeErrors of fetch, it does not pass. */
class InvalidHeader extends TypeError {}

/**
 * Throws a TypeError if fetch would refuse a header. The message omits the value, which may be secret.
 * @param {string} name
 * @param {unknown} value
 */
export function checkHeader(name, value) {
  if (!/^[\w!#$%&'*+.^`|~-]+$/.test(name)) throw new InvalidHeader(`${JSON.stringify(name)} is not the name of a header`);
  if (/[^\t -~\x80-\xff]/.test(String(value).replace(/^[\t\n\r ]+|[\t\n\r ]+$/g, ''))) {
    throw new InvalidHeader(`the header ${name} cannot be sent: it has a control character or one outside Latin-1`);
  }
}

/**
 * Throws a TypeError if Node's fetch failed because of a header that it reserves for itself.
 * @param {any} error
 */
export function checkRefusedHeader(error) {
  const { code, message } = error?.cause ?? {};
  if (/^UND_ERR_(INVALID_ARG|NOT_SUPPORTED)$/.test(code) && /header/.test(message)) throw new InvalidHeader(`fetch refuses the request: ${message}`);
}

/**
 * Reports whether Node's fetch failed before it had a connection. Browsers do not tell.
 * @param {any} error
 */
export function isUnconnected(error) {
  return ['ECONNREFUSED', 'ENOTFOUND', 'EAI_AGAIN', 'UND_ERR_CONNECT_TIMEOUT'].includes(error?.cause?.code);
}

/**
 * Marks an error as one that may pass, and returns it.
 * @param {unknown} error
 */
export function asTemporary(error) {
  if (error instanceof Error) temporary.add(error);
  return error;
}

/**
 * Reports whether a request that failed may succeed later. All errors but refusals and unreadable
 * replies come from the connection.
 * @param {unknown} error
 */
export function mayPass(error) {
  if (error instanceof InvalidHeader) return false;
  if (error instanceof Error && temporary.has(error)) return true;
  if (!(error instanceof KalamError)) return !(error instanceof SyntaxError || error instanceof RangeError);
  return !final.has(error) && (passing.has(error.code) || passingStatus.has(error.status));
}

/** @param {unknown} error */
export function isRateLimited(error) {
  return error instanceof KalamError && error.status === 429;
}

/**
 * Returns for how many ms the server has asked the client to wait.
 * @param {unknown} error
 */
export function askedPause(error) {
  return error instanceof KalamError ? error.retryAfter * 1000 : 0;
}

/**
 * Reports whether a proxy has answered with a server error of its own. Live queries outlast these.
 * @param {unknown} error
 */
export function isProxyFailure(error) {
  return error instanceof KalamError && error.code === 'http_status' && error.status >= 500;
}

/**
 * Returns the error in a reply of the server.
 * @param {any} reply
 * @param {number} status
 * @param {ClientOptions['integers']} integers
 */
export function errorOf(reply, status, integers) {
  return new KalamError(reply.error, status, reply.results?.map((/** @type {unknown} */ result) => resultOf(result, integers)));
}

/**
 * Returns the error in a refusal. One that a proxy has sent gets the code http_status.
 * @param {Response} response
 * @param {ClientOptions['integers']} integers
 */
export async function refusalOf(response, integers) {
  const text = await response.text();
  let reply;
  try {
    reply = parse(text);
  } catch {
    // the error page of a proxy
  }
  if (typeof reply?.error?.code === 'string') {
    const error = errorOf(reply, response.status, integers);
    if (response.headers?.get('Kalam-Transaction') === 'failed') final.add(error);
    return error;
  }
  const retry = Number(response.headers.get('Retry-After')) || 0; // it may be a date
  const hint = 'the answer may be from a proxy, and a write may have been applied';
  return new KalamError({ code: 'http_status', message: `the answer was ${response.status}`, hint, retry_after: retry }, response.status);
}
