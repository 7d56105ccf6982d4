import Papa from 'papaparse';
import { plural } from '../text/format';
import { isJSON, members, parts } from '../text/json';
import { decode } from './encoding';

/** The contents of a file. A cell is empty if it has no value, and is JSON text if the file is JSON. */
export interface Sheet {
  names: string[];
  rows: string[][];
  isJSON?: boolean;
  separator?: string;
  /** Assumptions that the user should check. */
  notes: string[];
}

/** Options that are missing or empty are detected. */
export interface Layout {
  encoding?: string;
  separator?: string;
  /** The number of the row with the column names, or 0 if there is none. */
  header?: string;
}

export const separators: [string, string][] = [
  ['\t', 'Tab'],
  [';', 'Semicolon'],
  [',', 'Comma'],
  ['|', 'Pipe'],
];

const maxColumns = 500;
const filled = (row: string[]): number => row.filter((cell) => cell.trim()).length;

/** Parses CSV that may have mixed line endings, and spaces before an opening quote. */
function split(text: string, separator: string): Papa.ParseResult<string[]> {
  const irregular = new RegExp(`(?<=^|[${separator}\r\n]) *("[^"]*(?:""[^"]*)*")|\r\n?`, 'g');
  return Papa.parse(
    text.replace(irregular, (_, quoted) => quoted ?? '\n'),
    { delimiter: separator, newline: '\n' },
  );
}

/** Returns the separator that splits the most rows into the same number of cells. */
function detectSeparator(text: string, layout: Layout): string {
  let best = { separator: ',', score: 0 };
  for (const [separator] of separators) {
    const { data } = split(text.slice(0, 200_000), separator);
    if (data[findHeader(data, layout).header]?.length === 1) continue;
    const widths = data
      .filter(filled)
      .slice(0, 50)
      .map((row) => row.length);
    const score = Math.max(
      0,
      ...widths.map((width) => (width > 1 ? widths.filter((other) => other === width).length : 0)),
    );
    if (score > best.score && (score * 2 >= widths.length || widths[0] !== 1)) best = { separator, score };
  }
  return best.separator;
}

const isComment = (row: string[]): boolean => /^# \S+ /.test(row[0] ?? '');

/** Reports whether a row has a word above a column of numbers or dates. */
function labelsNumbers([row = [], ...below]: string[][]): boolean {
  const isNumber = (cell: string): boolean => /^\P{L}*\d/u.test(cell);
  return row.some((name, i) => {
    const cells = below.map((other) => other[i] ?? '').filter((cell) => cell.trim());
    return /\p{L}/u.test(name) && !isNumber(name) && cells.filter(isNumber).length * 2 > cells.length;
  });
}

/**
 * Returns the index of the header, which follows any titles and comments. A wrong guess would lose
 * a row, so without evidence of a title, a later row is only returned as an alternative.
 */
function findHeader(rows: string[][], layout: Layout): { header: number; alternative?: number } {
  if (layout.header) return { header: Number(layout.header) - 1 };
  const start = rows.slice(0, 30);
  const widest = Math.max(...start.map(filled));
  const first = start.findIndex(filled);
  const wide = start.findIndex((row) => !isComment(row) && filled(row) > (row[0] ? widest / 2 : 0));
  // A row with numbers is data, so the header must be above it.
  if (wide <= first || start[wide]?.some((cell) => /^\s*-?[\d.,]+\s*$/.test(cell))) return { header: first };
  const above = start[wide - 1] ?? [];
  return !filled(above) || isComment(above) || labelsNumbers(start.slice(wide))
    ? { header: wide }
    : { header: first, alternative: wide };
}

function readCSV(whole: string, layout: Layout): Sheet {
  const declared = /^"?sep=([,;:|~\t])"?(?:\r\n?|\n)/i.exec(whole);
  const text = whole.slice(declared?.[0].length);
  const separator = layout.separator || declared?.[1] || detectSeparator(text, layout);
  const {
    data,
    errors: [error],
  } = split(text, separator);
  if (error)
    throw new Error(`Row ${(error.row ?? 0) + 1} has unbalanced quotes. A quote inside a quoted cell must be doubled.`);
  const { header, alternative } = findHeader(data, layout);
  const names = data[header] ?? data.find(filled)?.map(() => '') ?? [];
  const width = names.findLastIndex((name) => name.trim() || header < 0) + 1;
  const rows = data.filter((row, i) => {
    if (i <= header || !filled(row)) return false;
    if (row.length >= width && !filled(row.slice(names.length))) return true;
    throw new Error(
      `Row ${i + 1} has ${plural(row.length, 'cell')} instead of ${names.length}: "${row.join(separator).slice(0, 60)}". Check the separator and the header, or correct the row.`,
    );
  });
  const notes: string[] = [];
  const skipped = data.slice(0, Math.max(header, 0)).filter(filled).length;
  if (skipped) notes.push(`Skipping ${plural(skipped, 'row')} above the header.`);
  if (alternative) notes.push(`If the first row is a title, set Header to Row ${alternative + 1}.`);
  const joined = data.findIndex((row) =>
    row.some((cell) => cell.includes('\n') && cell.split(separator).length >= names.length),
  );
  if (joined >= 0)
    notes.push(
      `A quoted cell in row ${joined + 1} spans lines that could be separate rows. If they are, correct its quotes.`,
    );
  if (!layout.header && names.some((name) => /^-?\d[\d.,/-]*$/.test(name)))
    notes.push('The header contains numbers. If it is a row of data, set Header to None.');
  if (rows.some((row) => row[0] === names[0] && row.join() === names.join()))
    notes.push('The header is repeated among the rows, and is imported as a row.');
  if (/^(grand )?(totals?|sum)\b/i.test(rows.at(-1)?.find(Boolean) ?? ''))
    notes.push('The last row looks like a total, and is imported as a row.');
  // If the header has a space after every separator, such spaces are not data.
  const spaced = names.length > 1 && names.slice(1).every((name) => name.startsWith(' '));
  return {
    names,
    rows: spaced ? rows.map((row) => row.map((cell) => cell.replace(/^ /, ''))) : rows,
    separator,
    notes,
  };
}

function readJSON(text: string): Sheet {
  const notes: string[] = [];
  let objects = [text];
  if (!isJSON(text)) {
    const lines = text.split(/\r\n?|\n/).map((line) => line.trim());
    const bad = lines.findIndex((line) => line && !isJSON(line));
    try {
      if (bad >= 0) JSON.parse(bad ? (lines[bad] ?? '') : text);
    } catch (error) {
      throw new Error(`${bad ? `Line ${bad + 1}` : 'The file'} is not valid JSON: ${(error as Error).message}`);
    }
    objects = lines.filter(Boolean);
  } else if (text.startsWith('[')) objects = parts(text);
  else {
    const [list, another] = [...members(text)].filter(([, value]) => /^\[\s*\{/.test(value));
    if (list && !another) {
      objects = parts(list[1]);
      notes.push(`Only the list "${list[0]}" of the document is imported.`);
    }
  }
  const found = new Set<string>();
  const records = objects.map((object, i) => {
    if (!object.startsWith('{')) throw new Error(`Row ${i + 1} is not a JSON object: ${object.slice(0, 60)}`);
    const record = members(object);
    for (const name of record.keys()) if (found.size <= maxColumns) found.add(name);
    return record;
  });
  const names = [...found];
  return {
    names,
    isJSON: true,
    notes,
    rows: records.map((record) => names.map((name) => record.get(name)?.replace(/^null$/, '') ?? '')),
  };
}

/** Reads a CSV, TSV, JSON or NDJSON file, or throws an error that names the cause. */
export function readSheet(content: Uint8Array, layout: Layout = {}): Sheet {
  const { text, notes } = decode(content, layout.encoding);
  if (/^\s*<(\?xml|!doctype|html)/i.test(text)) throw new Error('This is an XML or HTML file. Save it as CSV or JSON.');
  const sheet = !layout.separator && /^\s*(\{|\[(?![a-z]))/i.test(text) ? readJSON(text.trim()) : readCSV(text, layout);
  if (sheet.rows.length === 0 || sheet.names.length === 0) throw new Error('The file has no rows.');
  if (sheet.names.length > maxColumns) throw new Error(`The file has more than ${maxColumns} columns.`);
  return { ...sheet, notes: [...notes, ...sheet.notes] };
}
