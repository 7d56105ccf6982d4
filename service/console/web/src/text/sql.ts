import type { Column } from 'kalam-link';

export interface Name {
  schema: string;
  name: string;
}

export const identifier = (name: string): string => `"${name.replaceAll('"', '""')}"`;
export const literal = (value: string): string => `'${value.replaceAll("'", "''")}'`;
export const qualified = ({ schema, name }: Name): string => `${identifier(schema)}.${identifier(name)}`;

/** The unquoted name for display and look-ups. It is unique, because a schema name has no dot. */
export const fullName = ({ schema, name }: Name): string => `${schema}.${name}`;

export function splitName(full: string): Name {
  const dot = full.indexOf('.');
  return { schema: full.slice(0, dot), name: full.slice(dot + 1) };
}

export const isNumeric = (type: string): boolean =>
  /^(U?(TINY|SMALL|BIG|HUGE)INT|U?INTEGER|REAL|FLOAT|DOUBLE|(DECIMAL|NUMERIC)[\d(), ]*)$/.test(type);
export const isText = (type: string): boolean => /^(TEXT|(VAR)?CHAR[\d()]*)$/.test(type);
export const isTemporal = (type: string): boolean => /^(DATE|TIMESTAMP[\w()]*)$/.test(type);
export const isNested = (type: string): boolean => type === 'JSON' || type.endsWith('[]');

/** Returns a constant for the text of a cell. The server converts it to the type of the column. */
export function constant(text: string, type: string): string {
  if (type !== 'BLOB') return literal(text);
  try {
    return `X'${Array.from(atob(text), (byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join('')}'`;
  } catch {
    return `from_base64(${literal(text)})`; // the server explains the error
  }
}

/** Returns a constant for the value of a datetime-local input, which the console reads as UTC. */
export function instant(input: string): string {
  return literal(`${input}${input.length === 16 ? ':00' : ''}Z`);
}

/** Returns a select item for a column. JSON is read as text, because a reply has null for both null and NULL. */
export const selectItem = ({ name, type }: Column): string =>
  type === 'JSON' ? `${identifier(name)}::TEXT AS ${identifier(name)}` : identifier(name);

/** Returns the condition that selects the row with a key. */
export const hasKey = (key: [Column, string | null][]): string =>
  key
    .map(
      ([{ name, type }, value]) => `${identifier(name)} ${value === null ? 'IS NULL' : `= ${constant(value, type)}`}`,
    )
    .join(' AND ');

/** Returns an expression for the text that a cell shows, which can differ from a cast to TEXT. */
export function shownText(value: string, type: string): string {
  if (type.endsWith('[]')) {
    const element = type.slice(0, -2);
    const differs = /^(BLOB|TIMESTAMP|DECIMAL)/.test(element);
    return `to_json(${differs ? `list_transform(${value}, _x -> ${shownText('_x', element)})` : value})::TEXT`;
  }
  if (type === 'BLOB') return `to_base64(${value})`;
  if (type.startsWith('TIMESTAMP')) return `replace(replace(${value}::TEXT, ' ', 'T'), '+00', 'Z')`;
  if (type === 'DOUBLE' || type === 'REAL')
    return `regexp_replace(replace(${value}::TEXT, 'inf', 'Infinity'), '[.]0$', '')`;
  return `${value}::TEXT`;
}

/** The number of characters that a cell of a grid shows. */
export const maxCellLength = 200;

/** Returns a select item with no more of a value than a cell needs. Keys stay complete. */
export function previewItem({ name, type, key }: Column & { key?: number }): string {
  if (key || !(isText(type) || isNested(type) || type === 'BLOB')) return selectItem({ name, type });
  return `left(${isText(type) ? identifier(name) : shownText(identifier(name), type)}, ${maxCellLength + 1})`;
}

/** Reports whether `previewItem` may have truncated a value of a row. */
export const isTruncated = (row: (string | null)[]): boolean => row.some((cell) => cell && cell.length > maxCellLength);
