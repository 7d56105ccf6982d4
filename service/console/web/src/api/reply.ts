import type { Column } from 'kalam-link';
import { parts, unquote } from '../text/json';
import type { Problem } from './http';

/** A value as the server has written it, without the quotes of a string. */
export type Cell = string | null;

export const cellOf = (json: string, type?: string): Cell =>
  type === 'JSON' && json !== 'null' ? json : unquote(json);

export interface Rows {
  columns: Column[];
  rows: Cell[][];
}

export interface Result extends Rows {
  row_count?: number;
  warnings?: string[];
  truncated: boolean;
}

export interface Reply {
  results: Result[];
  error?: Problem;
}

export const maxRows = 10_000;
const maxCharacters = 32_000_000;

// The nesting depths in {"results": [{"rows": [[...]]}]}.
const resultDepth = 3;
const rowDepth = 5;

/** Reads the reply of /v1/sql in pieces. It keeps a bounded number of rows, as text. */
export class ReplyReader {
  /** The reply without its rows. */
  #frame = '';
  #results: { rows: string[]; truncated: boolean }[] = [];
  #row: string | undefined;
  #kept = 0;
  #depth = 0;
  #inString = false;
  #escaped = false;
  #betweenRows = false;

  get truncated(): boolean {
    return this.#results.some((result) => result.truncated);
  }

  add(text: string): void {
    let rowStart = 0;
    for (let i = 0; i < text.length; i++) {
      const c = text[i];
      if (this.#escaped) this.#escaped = false;
      else if (c === '"') this.#inString = !this.#inString;
      else if (this.#inString) this.#escaped = c === '\\';
      else if (c === '[' || c === '{') {
        if (++this.#depth === resultDepth) this.#results.push({ rows: [], truncated: false });
        if (this.#depth === rowDepth && c === '[') {
          this.#row = '';
          this.#betweenRows = true;
          rowStart = i;
        }
      } else if (c === ']' || c === '}') {
        if (this.#depth === rowDepth && this.#row !== undefined) this.#keep(this.#row + text.slice(rowStart, i + 1));
        if (this.#depth-- < rowDepth) this.#betweenRows = false;
      }
      if (!this.#betweenRows) this.#frame += c;
    }
    if (this.#row !== undefined) this.#row += text.slice(rowStart);
  }

  #keep(row: string): void {
    this.#row = undefined;
    const result = this.#results.at(-1);
    if (!result) return;
    result.truncated = result.rows.length >= maxRows || this.#kept > maxCharacters;
    if (result.truncated) return;
    result.rows.push(row);
    this.#kept += row.length;
  }

  /** Whether `end` may be called although the reply is incomplete. */
  get mayStop(): boolean {
    return this.#betweenRows && this.truncated;
  }

  end(): Reply {
    const { results = [], error }: Partial<Reply> = JSON.parse(this.#frame + (this.mayStop ? ']}]}' : ''));
    return {
      error,
      results: results.map((result, n) => {
        const { rows = [], truncated = false } = this.#results[n] ?? {};
        return {
          ...result,
          truncated,
          rows: rows.map((row) => parts(row).map((json, i) => cellOf(json, result.columns[i]?.type))),
        };
      }),
    };
  }
}
