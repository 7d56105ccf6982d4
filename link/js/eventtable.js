import { encode, parse } from './json.js';

/** @import { Client } from './client.js' */
/** @import { EventTable, EventTableOptions, Input, Row } from './index.js' */

/** @param {string} name */
const quote = (name) => `"${name.replaceAll('"', '""')}"`;

/** @param {string} name */
export const quoteTable = (name) => quote(name).replace('.', '"."');

/** @param {unknown} value */
const isNumber = (value) => typeof value === 'number' || typeof value === 'bigint';

/**
 * Returns a number or boolean as text, which the server converts to the type of the column.
 * @param {Input} stream
 */
const streamValue = (stream) => (isNumber(stream) || typeof stream === 'boolean' ? String(stream) : stream);

/**
 * Adds a value to params, and returns the expression that stores it without loss.
 * @param {unknown[]} params
 * @param {unknown} value
 * @param {string} type
 * @returns {string}
 */
function bind(params, value, type = '') {
  if (Array.isArray(value) && value.length > 0 &&
    (/^(JSON|BLOB).*]$/.test(type) || (/^(BIGINT|DECIMAL|TEXT).*]$/.test(type) && value.flat(Infinity).some(isNumber)))) {
    const element = type.slice(0, -2);
    return `ARRAY[${value.map((item) => `${bind(params, item, element)}::${element}`)}]`;
  }
  const asText = type === 'JSON' ? value !== null : /^(DECIMAL|TEXT)/.test(type) && isNumber(value);
  const n = params.push(asText ? encode(value) : value);
  return type === 'BLOB' ? `from_base64($${n})` : `$${n}`;
}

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
  /** @type {Map<string, string>} SQL type by lowercase column name */
  const types = new Map();
  /** @type {Promise<unknown>} keeps appends in call order while one of them fetches the types */
  let described = Promise.resolve();

  /**
   * Fetches missing types, and returns the expression for a stream that is given as $1.
   * @param {string[]} fields
   * @param {{ signal?: AbortSignal, atLeast?: string }} options
   */
  async function describe(fields, { signal, atLeast }) {
    const load = async () => {
      if ([streamColumn, ...fields].every((field) => types.has(field.toLowerCase()))) return;
      const { columns } = await client.query(`SELECT * FROM ${table} LIMIT 0`, { signal, atLeast });
      for (const column of columns) types.set(column.name.toLowerCase(), column.type);
    };
    await (described = described.then(load, load));
    return types.get(streamColumn.toLowerCase()) === 'BLOB' ? 'from_base64($1)' : '$1';
  }

  return {
    async append(stream, events, { expectedVersion = null, ...options } = {}) {
      const { session } = client;
      /** @type {Row[]} */
      const rows = parse(encode([events].flat()));
      if (rows.length === 0 || rows.some((row) => !row || typeof row !== 'object')) throw new TypeError('events are one or more objects');
      const fields = [...new Set(rows.flatMap(Object.keys))].filter((field) => !keys.includes(field.toLowerCase())).sort();
      const key = await describe(fields, options);
      if (session.ended) throw session.ended;
      if (expectedVersion !== null) {
        fields.push(versionColumn);
        rows.forEach((row, i) => (row[versionColumn] = BigInt(expectedVersion) + BigInt(i + 1)));
      }
      const params = [streamValue(stream)];
      const tuples = rows.map((row) => [
        key,
        ...fields.map((field) => (Object.hasOwn(row, field) ? bind(params, row[field], types.get(field.toLowerCase())) : 'DEFAULT')),
      ]);
      const sql = `INSERT INTO ${table} (${[streamColumn, ...fields].map(quote)}) VALUES (${tuples.join('), (')}) RETURNING ${version} AS v`;
      return BigInt((await client.query(sql, { ...options, params })).rows.at(-1).v);
    },

    async read(stream, { from = null, backward, limit = null, ...options } = {}) {
      const { session } = client;
      const key = await describe([], options);
      if (session.ended) throw session.ended;
      const range = from === null ? '' : `AND ${version} ${backward ? '<=' : '>='} $2`;
      const order = `ORDER BY ${version} ${backward ? 'DESC' : 'ASC'}${limit === null ? '' : ' LIMIT $3'}`;
      const sql = `SELECT * FROM ${table} WHERE ${quote(streamColumn)} = ${key} ${range} ${order}`;
      return (await client.query(sql, { ...options, params: [streamValue(stream), from, limit] })).rows;
    },
  };
}
