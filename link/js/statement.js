import { KalamError } from './error.js';
import { encode } from './json.js';
import { keyOf } from './key.js';
import { resultOf } from './result.js';
import { checkStatement } from './sendable.js';

/** @import { Client } from './client.js' */
/** @import { Result, StatementOptions } from './index.js' */

/**
 * Returns the request for one or more statements.
 * @param {Client} client
 * @param {string} sql
 * @param {StatementOptions} options
 * @param {string} [session]
 */
export function statementOf(client, sql, options, session) {
  checkStatement(sql);
  const body = encode({ sql, params: options.params, namespace: options.namespace ?? client.settings.namespace, at_least: client.atLeast(options), session });
  return { path: '/v1/sql', body, key: keyOf(options) };
}

/**
 * Returns the request that calls a function.
 * @param {Client} client
 * @param {string} name
 * @param {object} args an array, or the arguments by name
 * @param {StatementOptions} options
 */
export function callOf(client, name, args, options) {
  const given = Array.isArray(args) ? { params: args.map(argument) } : { args: Object.fromEntries(Object.entries(args).map(([key, value]) => [key, argument(value)])) };
  const body = encode({ function: name, ...given, namespace: options.namespace ?? client.settings.namespace, at_least: client.atLeast(options) });
  return { path: '/v1/sql', body, key: keyOf(options) };
}

/** Converts bytes to the text form of bytea. @param {unknown} value */
function argument(value) {
  return value instanceof Uint8Array ? `\\x${Array.from(value, (byte) => byte.toString(16).padStart(2, '0')).join('')}` : value;
}

/**
 * Returns the results of such a request, and records their positions.
 * @param {Client} client
 * @param {Promise<any>} sent
 * @returns {Promise<Result[]>}
 */
export async function resultsOf({ seen, settings }, sent) {
  const reply = await sent.catch((error) => {
    seen.forgetIfLost(error);
    throw error;
  });
  /** @type {Result[]} */
  const results = reply.results.map((/** @type {unknown} */ result) => resultOf(result, settings.integers));
  for (const r of results) seen.add(r.position);
  if (reply.error) throw new KalamError(reply.error, 0, results);
  return results;
}

/**
 * @param {Result[]} results
 * @returns {any} a result with rows of the caller's type
 */
export function single(results) {
  if (results.length !== 1) throw new TypeError(`query runs one statement, not ${results.length}: use exec (they have run)`);
  return results[0];
}
