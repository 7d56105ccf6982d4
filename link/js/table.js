import { KalamError } from './error.js';
import { encode, typed } from './json.js';
import { keyOf } from './key.js';
import { checkOptions } from './options.js';
import { isOpaqueCollection } from './sendable.js';
import { Writer } from './writer.js';

/** @import { Client } from './client.js' */
/** @import { Key, ReadOptions, Table, WriteOptions } from './index.js' */

/**
 * Splits the name of a table. The namespace ends at the first dot: a table's own name may contain
 * more, as those of Kafka topics do.
 * @param {Client} client
 * @param {string} name
 */
export function locate(client, name) {
  const dot = name.indexOf('.');
  const namespace = dot < 0 ? client.settings.namespace : name.slice(0, dot);
  const table = name.slice(dot + 1);
  return { namespace, table, path: `/v1/tables/${encodeURIComponent(namespace)}/${encodeURIComponent(table)}/rows` };
}

/**
 * @param {Client} client
 * @param {string} name
 * @returns {Table}
 */
export function tableOf(client, name) {
  const { namespace, table, path } = locate(client, name);
  /**
   * @param {string} mode
   * @returns {Table['insert']}
   */
  const method = (mode) => (rows, options = {}) =>
    client.session.deliveries.track(() => write(client, `${path}?mode=${mode}`, { namespace, table, mode }, rows, options));
  return {
    insert: method('insert'), upsert: method('upsert'), patch: method('patch'), delete: method('delete'),
    read: (key, options = {}) => read(client, path, key, options),
    writer(options = {}) {
      checkOptions('writer', options, ['linger', 'bufferSize', 'signal']);
      return new Writer(client, path, options);
    },
  };
}

/**
 * @param {Client} client
 * @param {string} path
 * @param {{ namespace: string, table: string, mode: string }} target
 * @param {object} rows
 * @param {WriteOptions} options
 */
async function write(client, path, target, rows, options) {
  const { signal, atomic } = options;
  const key = keyOf(options);
  const several = isOpaqueCollection(rows) && !(rows instanceof Map);
  const given = several ? Array.from(/** @type {Iterable<unknown>} */ (rows)) : rows;
  const body = encode(given);
  if (body === undefined) throw new TypeError('rows are an object or an array of objects');
  const request = { path: atomic === undefined ? path : `${path}&atomic=${atomic}`, body, key };
  const reply = await client.session.writes.add(request, { type: 'rows', ...target, atomic }, signal);
  client.seen.add(reply.position);
  const written = { rowCount: reply.row_count, position: reply.position };
  if (!reply.generated) return written;
  // With integers: 'number', a large ID remains a bigint, because a completed write must not fail.
  const columns = client.settings.integers === 'number' ? [] : reply.generated_columns;
  return { ...written, generated: reply.generated.map(typed(columns, undefined)) };
}

/**
 * @param {Client} client
 * @param {string} path
 * @param {Key} key
 * @param {ReadOptions} options
 * @returns {Promise<any>} a row of the caller's type
 */
async function read(client, path, key, options) {
  const texts = (Array.isArray(key) ? key : [key]).map(keyText);
  if (texts.includes('.') || texts.includes('..')) throw new TypeError('the keys "." and ".." cannot be part of a URL: use query');
  const position = client.atLeast(options);
  const query = `?columns=true&base64=true${position ? `&at_least=${encodeURIComponent(position)}` : ''}`;
  try {
    const reply = await client.session.send({ path: `${path}/${texts.map(encodeURIComponent).join('/')}${query}` }, options.signal);
    const row = typed(reply.columns, client.settings.integers)(reply.row);
    return options.version ? { ...row, _version: BigInt(reply.version) } : row;
  } catch (error) {
    if (error instanceof KalamError && error.code === 'key_not_found') return undefined;
    client.seen.forgetIfLost(error);
    throw error;
  }
}

/**
 * Returns the value of a key column as the server reads it in a path.
 * @param {unknown} value
 */
function keyText(value) {
  if (value === null || value === undefined) throw new TypeError(`a key cannot be ${value}`);
  if (value instanceof Uint8Array) return btoa(Array.from(value, (byte) => String.fromCharCode(byte)).join(''));
  const text = value instanceof Date ? value.toJSON() : String(value);
  const opaque = typeof value === 'object' ? !text || text.startsWith('[object ') : ['function', 'symbol'].includes(typeof value);
  if (opaque) throw new TypeError(`a key cannot be ${String(value)}`);
  return text;
}
