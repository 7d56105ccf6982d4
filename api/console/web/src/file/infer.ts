import type { Cell } from '../api/reply';
import { unquote } from '../text/json';
import type { Sheet } from './sheet';
import { dateReader, dateType, numberReader, numberType, type Reader, readBoolean } from './values';

/** Options that are missing or empty are detected from the values of each column. */
export interface Spelling {
  decimal?: string;
  dates?: string;
}

export interface Inferred {
  name: string;
  type: string;
  cells: Cell[];
  /** The cells as the file has them. */
  original: Cell[];
  note?: string;
}

type Typed = Pick<Inferred, 'type' | 'cells' | 'note'>;

/** The spellings of one kind of value, and the option that chooses between them. */
interface Candidate {
  readers: Reader[];
  typeOf: (values: string[]) => string | undefined;
  option?: string;
}

const missing = /^(|NULL|null|NA|N\/A|n\/a|#N\/A|\\N|NaN|None|-)$/;
const present = (cells: Cell[]): string[] => cells.filter((cell) => cell !== null);

function convert(cells: Cell[], read: Reader): Cell[] | undefined {
  const converted: Cell[] = [];
  for (const cell of cells) {
    const text = cell?.trim() ?? '';
    const value = missing.test(text) ? null : read(text);
    if (value === undefined) return undefined;
    converted.push(value);
  }
  return converted.some(Boolean) ? converted : undefined;
}

/** Warns of numbers that differ only in trailing zeros, such as the versions 1.1 and 1.10. */
function mergedNumbers(numbers: string[]): string | undefined {
  const seen = new Map<string, string>();
  for (const number of numbers) {
    const value = number.replace(/(\.\d*[1-9])0+$/, '$1');
    const other = seen.get(value) ?? number;
    if (other !== number) return `"${other}" and "${number}" become the same number. Choose TEXT to keep them apart.`;
    seen.set(value, number);
  }
  return undefined;
}

/** Returns the first type that fits every cell. A column with two different readings stays text. */
function choose(cells: Cell[], candidates: Candidate[]): Typed {
  for (const { readers, typeOf, option } of candidates) {
    const [first, second] = readers.map((read) => convert(cells, read)).filter((reading) => reading !== undefined);
    if (!first) continue;
    const ambiguous = second && cells.find((_, i) => first[i] !== second[i]);
    if (ambiguous)
      return {
        type: 'TEXT',
        cells,
        note: `"${ambiguous}" is ambiguous, so the column stays text. Choose a format under ${option} to convert it.`,
      };
    const type = typeOf(present(first));
    const marker = cells.find((cell, i) => cell?.trim() && first[i] === null);
    const notes = [
      marker && `"${marker}" is imported as NULL.`,
      type?.startsWith('DECIMAL') && mergedNumbers(present(first)),
    ];
    if (type) return { type, cells: first, note: notes.filter(Boolean).join(' ') || undefined };
  }
  return { type: 'TEXT', cells };
}

/** JSON values have types already. Only dates are recognized in strings. */
function ofJSON(cells: Cell[], original: Cell[], dates: Candidate): Typed {
  const values = present(cells);
  const all = (pattern: RegExp): boolean => values.every((value) => pattern.test(value));
  if (all(/^"/)) return choose(original, [dates]);
  return { cells, type: all(/^[tf]/) ? 'BOOLEAN' : (all(/^[-\d]/) && numberType(values)) || 'JSON' };
}

/** Returns a name in lowercase that is valid for a table or column. */
export function sqlName(text: string): string {
  const letters = [
    ...text
      .normalize()
      .toLowerCase()
      .replace(/[^\p{L}\p{M}\p{N}]+/gu, '_')
      .replace(/^_|_$/g, ''),
  ].slice(0, 58);
  while (new TextEncoder().encode(letters.join('')).length > 58) letters.pop();
  return letters.join('');
}

export function unusedName(wanted: string, used: string[]): string {
  let name = wanted;
  for (let n = 2; used.includes(name); n++) name = `${wanted}_${n}`;
  return name;
}

/** Infers the type of each column from all of its values. */
export function infer(sheet: Sheet, spelling: Spelling = {}): Inferred[] {
  const dates = {
    readers: (spelling.dates ? [spelling.dates] : ['dmy', 'mdy']).map(dateReader),
    typeOf: dateType,
    option: 'Dates',
  };
  const columns: Inferred[] = [];
  for (const [i, heading] of sheet.names.entries()) {
    const cells = sheet.rows.map((row) => row[i] || null);
    if (!heading.trim() && !cells.some(Boolean)) continue;
    const original = sheet.isJSON ? cells.map((cell) => cell && unquote(cell)) : cells;
    // In a file that is separated by commas, 1.234 has a decimal point.
    const decimal = spelling.decimal || (sheet.separator === ',' && !cells.some((cell) => cell?.includes(',')) && '.');
    const numbers = {
      readers: (decimal ? [decimal] : ['.', ',']).map(numberReader),
      typeOf: numberType,
      option: 'Numbers',
    };
    const typed = sheet.isJSON
      ? ofJSON(cells, original, dates)
      : choose(cells, [{ readers: [readBoolean], typeOf: () => 'BOOLEAN' }, numbers, dates]);
    columns.push({
      name: unusedName(
        sqlName(heading) || `column_${i + 1}`,
        columns.map(({ name }) => name),
      ),
      original,
      ...typed,
    });
  }
  return columns;
}

export const asText = (column: Inferred): Inferred => ({
  ...column,
  type: 'TEXT',
  cells: column.original,
  note: undefined,
});

/** Reports whether a column can be the primary key. */
export function isUnique({ type, cells }: Inferred): boolean {
  const seen = new Set<Cell>([null]);
  return /^(TEXT|BIGINT|DATE|DECIMAL\(38,0\))$/.test(type) && cells.every((cell) => !seen.has(cell) && seen.add(cell));
}
