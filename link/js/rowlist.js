import { stringify, typed } from './json.js';

/** @import { Frame } from './frames.js' */
/** @import { ClientOptions, Column, Row } from './index.js' */

/** The rows of one live query, maintained from its events. */
export class RowList {
  /** Where the query resumes; empty before its initial rows are complete. */
  position = '';
  /** @type {readonly Column[]} */
  columns = [];
  /** @type {readonly Row[]} is replaced, never modified */
  rows = [];
  /** @type {readonly string[]} the last ones that the server has sent */
  warnings = [];
  /** While a table is missing, the performance.now() until which the query is retried; otherwise 0. */
  missingUntil = 0;
  #integers;
  #convert = (/** @type {Row} */ row) => row;
  /** @type {Row[]} the rows of a query with ORDER BY */
  #ordered = [];
  /** @type {Set<{ row: Row, text: string }>} the rows of any other query, in order of arrival */
  #slots = new Set();
  /** @type {Map<string, { row: Row, text: string }[]>} by value, because the key may not be selected */
  #byText = new Map();

  /**
   * @param {{ sql: string, last_rows?: number }} request
   * @param {ClientOptions['integers']} integers
   */
  constructor(request, integers) {
    this.request = request;
    this.#integers = integers;
  }

  /**
   * Applies the events that lead to a position.
   * @param {Frame[]} frames
   * @param {string} position
   */
  advance(frames, position) {
    const { columns } = this;
    const lastReset = frames.map(({ event }) => event).lastIndexOf('reset');
    if (lastReset >= 0) this.#clear();
    for (const [i, { event, data }] of frames.entries()) {
      if (event === 'subscribed') this.#describe(data.columns);
      else if (i <= lastReset) continue;
      else if (data.index === undefined) this.#changeByValue(event, data);
      else this.#changeByIndex(event, data);
    }
    this.position = position;
    this.missingUntil = 0;
    if (columns === this.columns && frames.every(({ event }) => event === 'subscribed')) return;
    for (const oldest of this.#slots) {
      if (this.#slots.size <= (this.request.last_rows || Infinity)) break;
      this.#slots.delete(this.#take(oldest.text) ?? oldest);
    }
    this.rows = this.#ordered.concat(Array.from(this.#slots, ({ row }) => row));
  }

  /**
   * Discards the rows, because a table does not exist.
   * @param {number} ms for how long to retry, counted from the first such error
   */
  awaitTable(ms) {
    this.missingUntil ||= performance.now() + ms;
    this.position = '';
    this.rows = [];
    this.#clear();
  }

  /** @param {Column[]} columns */
  #describe(columns) {
    if (stringify(columns) === stringify(this.columns)) return;
    const type = typed(columns, this.#integers);
    this.columns = columns;
    this.#convert = (row) => frozen(type(row));
    // A query that resumes after an integer column was widened keeps its rows.
    this.#ordered = this.#ordered.map((row) => this.#convert({ ...row }));
    for (const slot of this.#slots) slot.row = this.#convert({ ...slot.row });
  }

  #clear() {
    this.#ordered = [];
    this.#slots.clear();
    this.#byText.clear();
  }

  /**
   * @param {string} event
   * @param {any} data
   */
  #changeByIndex(event, data) {
    if (event === 'update' && (data.old_index ?? data.index) === data.index) {
      this.#ordered[data.index] = this.#convert(data.new); // a splice would move all later rows
      return;
    }
    if (event === 'update' || event === 'delete') this.#ordered.splice(data.old_index ?? data.index, 1);
    if (event !== 'delete') this.#ordered.splice(data.index, 0, this.#convert(data.new ?? data.row));
  }

  /**
   * @param {string} event
   * @param {any} data
   */
  #changeByValue(event, data) {
    const former = event === 'update' || event === 'delete' ? this.#take(stringify(data.old ?? data.row)) : undefined;
    if (event === 'delete') {
      if (former) this.#slots.delete(former);
      return;
    }
    const text = stringify(data.new ?? data.row);
    const slot = Object.assign(former ?? {}, { text, row: this.#convert(data.new ?? data.row) });
    this.#slots.add(slot);
    const equal = this.#byText.get(text);
    if (equal) equal.push(slot);
    else this.#byText.set(text, [slot]);
  }

  /**
   * Returns the slot of a row and removes it from the index. With last_rows there may be none.
   * @param {string} text
   */
  #take(text) {
    const equal = this.#byText.get(text);
    if (equal?.length === 1) this.#byText.delete(text);
    return equal?.shift();
  }
}

/**
 * Freezes a value and all that it contains.
 * @template T
 * @param {T} value
 * @returns {T}
 */
function frozen(value) {
  if (value && typeof value === 'object') Object.values(value).forEach(frozen);
  return Object.freeze(value);
}
