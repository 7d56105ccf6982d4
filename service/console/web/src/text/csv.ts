import type { Cell, Rows } from '../api/reply';
import { isText } from './sql';

/** Returns rows as `kalam export --for-spreadsheets` writes them. */
export function toCSV({ columns, rows }: Rows): string {
  const special = columns.length === 1 ? /["\r\n,;|\t]/ : /["\r\n,]/;
  function field(cell: Cell, i: number, type = 'TEXT'): string {
    if (cell === null) return columns.length === 1 ? '""' : '';
    // The apostrophe keeps a spreadsheet from evaluating the text as a formula.
    const text = (isText(type) || type === 'JSON') && /^[=+\-@\t\r]/.test(cell) ? `'${cell}` : cell;
    const needsQuotes = special.test(text) || !text.trim() || text === '\\N' || (i === 0 && text.startsWith('#'));
    return needsQuotes ? `"${text.replaceAll('"', '""')}"` : text;
  }
  return [
    columns.map(({ name }, i) => field(name, i)),
    ...rows.map((row) => row.map((cell, i) => field(cell, i, columns[i]?.type))),
  ]
    .map((fields) => `${fields.join(',')}\r\n`)
    .join('');
}
