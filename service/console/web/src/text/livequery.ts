import type { Name } from './sql';
import { statements } from './statements';

/** The largest sum of LIMIT and OFFSET that the server maintains incrementally. */
const maxLimit = 10_000;

/** The number of rows that are kept of a large result. */
const largeRows = 1000;

export interface LiveQuery {
  sql: string;
  lastRows?: number;
  /** The limit that applies, if the console has chosen it or the order. */
  cut?: { rows: number; which: string };
}

/** Returns the first table of a query. */
export function sourceOf(sql: string): Name {
  const { words = [], tokens = [] } = statements(sql)[0] ?? {};
  const from = words.findIndex((word, i) => word === 'FROM' && words[i - 1] !== 'DISTINCT');
  const [first = '', dot, second = ''] = tokens
    .slice(from + 1)
    .map(({ text }) => (text.startsWith('"') ? text.slice(1, -1).replaceAll('""', '"') : text.toLowerCase()));
  return dot === '.' ? { schema: first, name: second } : { schema: 'default', name: first };
}

/** Bounds the result of a query. It gets both ORDER BY and LIMIT or neither, which makes it stable and cheaper. */
export function liveQuery(sql: string, { isStream, isLarge }: { isStream: boolean; isLarge: boolean }): LiveQuery {
  const { words = [], tokens = [], end } = statements(sql)[0] ?? {};
  const at = words.findIndex((word, i) => /^(LIMIT|OFFSET|FETCH)$/.test(word) && !/^(\.|AS)$/.test(words[i - 1] ?? ''));
  const range = at < 0 ? '' : words.slice(at).join(' ');
  const head = sql.slice(0, tokens[at]?.index ?? end).trimEnd();
  const isSorted = words.some((word, i) => word === 'ORDER' && words[i + 1] === 'BY');
  if (!isLarge && !isSorted && !range) return { sql };

  const sorted = isSorted ? head : `${head}\nORDER BY 1`;
  if (!/^((LIMIT (\d+|ALL)|OFFSET \d+) ?)*$/.test(range)) return { sql: `${sorted}\n${sql.slice(tokens[at]?.index)}` };
  const limit = Number(/LIMIT (\d+)/.exec(range)?.[1] ?? Infinity);
  const offset = Number(/OFFSET (\d+)/.exec(range)?.[1] ?? 0);
  const rows = Math.min(limit, isLarge ? largeRows : maxLimit, Math.max(maxLimit - offset, 1));
  if (isStream && !isSorted && !offset && rows > 0)
    return { sql: head, lastRows: rows, cut: { rows, which: 'the newest' } };
  return {
    sql: `${sorted}\nLIMIT ${rows}${offset ? ` OFFSET ${offset}` : ''}`,
    cut:
      isSorted && rows === limit
        ? undefined
        : { rows, which: isSorted ? 'the first' : 'the lowest by the first column' },
  };
}
