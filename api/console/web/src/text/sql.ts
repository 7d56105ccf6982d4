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

const token =
  /--.*|\/\*[\s\S]*?\*\/|[eE]'(?:[^'\\]|\\[\s\S]|'')*'|'[^']*'|"[^"]*"|(\$(?:[A-Za-z_]\w*)?\$)[\s\S]*?\1|\w[\w$]*|\S/g;

export interface Statement {
  /** The index of the first token in the script. */
  start: number;
  /** The tokens outside parentheses, in uppercase. */
  words: string[];
}

/** Finds the statements of a script. The result only guides the editor; the server parses the text. */
export function statements(script: string): Statement[] {
  const found: Statement[] = [];
  let current: Statement | undefined;
  let depth = 0;
  for (const { 0: word, index } of script.matchAll(token)) {
    if (word.startsWith('--') || word.startsWith('/*')) continue;
    if (word === ';' && depth <= 0) {
      current = undefined;
      continue;
    }
    if (!current) {
      current = { start: index, words: [] };
      found.push(current);
    }
    if (word === '(') depth++;
    else if (word === ')') depth--;
    else if (depth <= 0) current.words.push(word.toUpperCase());
  }
  return found;
}

/** Converts the position of an error, in code points from 1 within its statement, to an index. */
export function errorIndex(script: string, statement: number, position: number): number {
  const start = statements(script)[Math.max(statement - 1, 0)]?.start ?? 0;
  return start + [...script.slice(start)].slice(0, Math.max(position - 1, 0)).join('').length;
}

/** Reports whether a statement drops something, or changes every row of a table. */
export function isDestructive({ words }: Statement): boolean {
  const verb =
    words[0] === 'WITH' ? words.find((word) => /^(SELECT|INSERT|MERGE|UPDATE|DELETE)$/.test(word)) : words[0];
  if (verb === 'UPDATE' || verb === 'DELETE') return !words.includes('WHERE');
  return verb === 'DROP' || verb === 'TRUNCATE' || (verb === 'ALTER' && words.includes('DROP'));
}
