import { encode, parse } from './json.js';
import { checkOptions } from './options.js';
import { writeResults } from './pendingwrites.js';
import { locate } from './table.js';
import { Writer } from './writer.js';

/** @import { Client } from './client.js' */
/** @import { EventTable, EventTableOptions, Input, Row } from './index.js' */

/** @param {string} name */
const quote = (name) => `"${name.replaceAll('"', '""')}"`;

/** @param {string} name */
export const quoteTable = (name) => quote(name).replace('.', '"."');

/**
 * Returns a number or boolean as text, which the server converts to the type of the column.
 * @param {Input} stream
 */
const streamValue = (stream) => (['number', 'bigint', 'boolean'].includes(typeof stream) ? String(stream) : stream);

/**
 * @param {Client} client
 * @param {string} name
 * @param {EventTableOptions} options
 * @returns {EventTable}
 */
export function eventTableOf(client, name, { streamColumn = 'stream', versionColumn = 'version' }) {
  const table = quoteTable(name);
  const version = quote(versionColumn);
  const keys = [streamColumn.toLowerCase(), versionColumn.toLowerCase()];
  /** @type {string | undefined} */
  let streamType;

  /**
   * Returns a function that makes a row of the n-th new event, from 0.
   * @param {Input} stream
   * @param {bigint | number | null} expectedVersion
   * @returns {(event: Row, n: number) => object}
   */
  function completion(stream, expectedVersion) {
    const first = expectedVersion === null ? null : BigInt(expectedVersion) + 1n;
    return (event, n) => ({
      ...Object.fromEntries(Object.entries(event).filter(([field]) => !keys.includes(field.toLowerCase()))),
      [streamColumn]: streamValue(stream) ?? null,
      ...(first !== null && { [versionColumn]: first + BigInt(n) }),
    });
  }

  /**
   * @param {Input} stream
   * @param {object} events
   * @param {import('./index.js').AppendOptions} [options]
   */
  async function write(stream, events, options = {}) {
    checkOptions('append', options, ['expectedVersion', 'idempotencyKey', 'signal']);
    const { expectedVersion = null, signal, idempotencyKey } = options;
    /** @type {Row[]} */
    const given = parse(encode([events].flat()));
    if (given.length === 0 || given.some((row) => !row || typeof row !== 'object' || Array.isArray(row))) throw new TypeError('events are one or more objects');
    const rows = given.map(completion(stream, expectedVersion));
    const written = await client.table(name).insert(rows, { signal, idempotencyKey, atomic: true });
    const first = Object.entries(written.generated?.[0] ?? {}).find(([field]) => field.toLowerCase() === keys[1]);
    if (!first) throw new Error(`the rows are stored, but ${name} has returned no event version "${versionColumn}"`);
    return { ...written, last: BigInt(String(first[1])) + BigInt(rows.length - 1) };
  }

  return {
    append: (...args) => client.session.deliveries.track(() => {
      const written = write(...args);
      const last = written.then((result) => result.last);
      writeResults.set(last, written);
      return last;
    }),

    writer(stream, options = {}) {
      checkOptions('writer', options, ['expectedVersion', 'linger', 'bufferSize', 'signal']);
      const complete = completion(stream, options.expectedVersion ?? null);
      return new Writer(client, locate(client, name).path, options, (text, n) => encode(complete(parse(text), n)));
    },

    async read(stream, range = {}) {
      checkOptions('read', range, ['from', 'backward', 'limit', 'atLeast', 'signal']);
      const { from = null, backward, limit = null, ...options } = range;
      const { session } = client;
      streamType ??= (await client.query(`SELECT ${quote(streamColumn)} FROM ${table} LIMIT 0`, options)).columns[0].type;
      if (session.ended) throw session.ended;
      const key = streamType === 'BLOB' ? 'from_base64($1)' : '$1';
      const start = from === null ? '' : `AND ${version} ${backward ? '<=' : '>='} $2`;
      const order = `ORDER BY ${version} ${backward ? 'DESC' : 'ASC'}${limit === null ? '' : ' LIMIT $3'}`;
      const sql = `SELECT * FROM ${table} WHERE ${quote(streamColumn)} = ${key} ${start} ${order}`;
      return (await client.query(sql, { ...options, params: [streamValue(stream), from, limit] })).rows;
    },
  };
}
