import { typed } from './json.js';

/** @import { ClientOptions, Column, Result } from './index.js' */

/**
 * Converts the result of a statement.
 * @param {any} result as the server sends it
 * @param {ClientOptions['integers']} integers
 * @returns {Result}
 */
export function resultOf({ columns, rows, row_count, position }, integers) {
  const distinct = withDistinctNames(columns);
  const type = typed(distinct, integers);
  /** @param {any[]} values */
  const named = (values) => type(Object.fromEntries(distinct.map(({ name }, i) => [name, values[i]])));
  return { columns: distinct, rows: rows.map(named), rowCount: row_count, position };
}

/**
 * Numbers columns of the same name as the server does in NDJSON: id, id_1.
 * @param {Column[]} columns
 */
function withDistinctNames(columns) {
  const given = new Set(columns.map(({ name }) => name));
  const used = new Set();
  return columns.map((column) => {
    let { name } = column;
    for (let n = 1; used.has(name) || (n > 1 && given.has(name)); n++) name = `${column.name}_${n}`;
    used.add(name);
    return { ...column, name };
  });
}
