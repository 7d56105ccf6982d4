import { encode, parse } from './json.js';
import { checkOptions } from './options.js';
import { RowList } from './rowlist.js';
import { checkStatement } from './sendable.js';

/** @import { Client } from './client.js' */
/** @import { LiveOptions, Row, Snapshot } from './index.js' */
/** @import { State, Write } from './pendingwrites.js' */

/** The largest LIMIT that the server maintains incrementally, without the row that shows whether there are more. */
const maxPagedRows = 9999;

/** @type {Pick<Snapshot, 'rows' | 'columns' | 'status' | 'error' | 'warnings' | 'hasMore'>} */
const loading = { rows: Object.freeze([]), columns: [], status: 'loading', error: undefined, warnings: Object.freeze([]), hasMore: false };

/** The result of a live query as a list of rows. The query runs while there are listeners. */
export class LiveRows {
  #client;
  #options;
  #request;
  /** @type {Map<{ listener: (snapshot: Snapshot) => void }, Snapshot | undefined>} with what each has seen */
  #listeners = new Map();
  /** @type {RowList | undefined} undefined: there is no query, or it has failed */
  #list;
  #limit = Infinity;
  /** @type {{ list: RowList, limit: number, settle: (error?: unknown) => void } | undefined} replaces #list when it is loaded */
  #longer;
  #loaded = Promise.resolve();
  /** @type {readonly Row[] | undefined} the rows of the list that #confirmed was made from */
  #source;
  #confirmed = loading;
  /** @type {{ update: (rows: Row[]) => readonly Row[], write: Write }[]} */
  #overlays = [];
  /** @type {{ session: Client['session'], state: typeof loading } | undefined} is shown until the query has a result */
  #placeholder;
  #changed = false; // since the last render

  /**
   * @param {Client} client
   * @param {string | null} sql
   * @param {LiveOptions} options
   */
  constructor(client, sql, options) {
    checkOptions('live', options, ['params', 'namespace', 'dialect', 'pageSize', 'reverse', 'lastRows', 'previous']);
    const { params, namespace = client.settings.namespace, dialect, lastRows, pageSize, reverse, previous } = options;
    if (pageSize !== undefined && !(Number.isInteger(pageSize) && pageSize > 0 && pageSize <= maxPagedRows)) {
      throw new RangeError(`pageSize must be an integer from 1 to ${maxPagedRows}`);
    }
    // The server would reject a request with such a value as a whole, with all other queries.
    if ((sql !== null && typeof sql !== 'string') || !Array.isArray(params ?? []) || typeof namespace !== 'string' || !Number.isSafeInteger(lastRows ?? 0)) {
      throw new TypeError('sql and namespace must be strings, params an array, and lastRows an integer');
    }
    if (![undefined, 'kalam', 'postgres'].includes(dialect)) throw new TypeError('dialect must be kalam or postgres');
    if (pageSize && /\blimit\s+\$?\d+[\s;]*$/i.test(sql ?? '')) throw new TypeError('a query with pageSize must not have a LIMIT');
    if (pageSize && sql !== null && !/\border\b/i.test(sql)) throw new TypeError('a query with pageSize must have an ORDER BY');
    if (lastRows !== undefined && lastRows < 1) throw new RangeError('lastRows must be positive');
    if (sql !== null) checkStatement(sql);
    this.#client = client;
    this.#options = { pageSize, reverse };
    this.#request = sql === null ? undefined : parse(encode({ sql, params, namespace, dialect, last_rows: lastRows }));
    if (sql !== null && previous instanceof LiveRows && previous.#client === client && client.liveSet.results.has(previous)) {
      this.#confirmed = { ...loading, rows: previous.snapshot.rows, columns: previous.snapshot.columns };
      this.#placeholder = { session: client.session, state: this.#confirmed };
    }
    /** @type {Snapshot} */
    this.snapshot = { ...this.#confirmed, loadMore: this.loadMore, optimistic: this.optimistic };
  }

  /** @param {(snapshot: Snapshot) => void} listener */
  subscribe = (listener) => {
    const set = this.#client.liveSet;
    const entry = { listener };
    this.#listeners.set(entry, undefined);
    if (this.#request && !set.results.has(this)) {
      this.reset();
      this.render();
      set.results.add(this);
      set.restart();
    }
    this.notify();
    return () => {
      this.#listeners.delete(entry);
      if (this.#listeners.size > 0 || !set.results.delete(this)) return;
      this.reset();
      this.render();
      if (set.results.size === 0) set.writes.clear();
      set.restart();
    };
  };

  loadMore = async () => {
    if (!this.#confirmed.hasMore) return;
    if (this.#limit === maxPagedRows) throw new RangeError(`a live result has at most ${maxPagedRows} rows: read further ones with query`);
    if (!this.#longer) {
      const limit = Math.min(this.#limit + (this.#options.pageSize ?? 0), maxPagedRows);
      this.#loaded = new Promise((resolve, reject) => {
        this.#longer = { list: this.#listOf(limit), limit, settle: (error) => (error ? reject(error) : resolve()) };
      });
      this.#client.liveSet.restart();
    }
    await this.#loaded;
  };

  /** @type {Snapshot['optimistic']} */
  optimistic = (update, response) => {
    if (typeof update !== 'function' || typeof response?.then !== 'function') {
      throw new TypeError('optimistic takes a function of the rows, and the promise of a write');
    }
    const set = this.#client.liveSet;
    if (set.results.has(this) && this.#list && !this.#list.missingUntil) {
      this.#overlays.push({ update, write: set.writes.add(response, this.#client.session.deliveries.of(response)) });
      this.#changed = true;
      set.update();
    }
    return response;
  };

  // The remaining public methods are for LiveSet.

  lists() {
    return [this.#list ?? [], this.#longer?.list ?? []].flat();
  }

  reset() {
    this.#stopLoading();
    this.#limit = this.#options.pageSize ?? Infinity;
    this.#list = this.#listOf(this.#limit);
    this.#discard(this.#placeholder?.session === this.#client.session ? this.#placeholder.state : loading);
  }

  /** @param {State['results']} results */
  accept(results) {
    if (this.#longer && results.has(this.#longer.list)) {
      ({ list: this.#list, limit: this.#limit } = this.#longer);
      this.#stopLoading();
      this.#client.liveSet.restart();
    }
    const result = this.#list && results.get(this.#list);
    if (!result) return;
    this.#placeholder = undefined;
    if (result.rows !== this.#source) {
      const rows = result.rows.slice(0, this.#limit);
      this.#source = result.rows;
      this.#confirm({ rows: this.#options.reverse ? rows.reverse() : rows, hasMore: result.rows.length > this.#limit });
    }
    this.#confirm({ columns: result.columns, status: 'live', error: undefined });
    this.showWarnings();
  }

  showWarnings() {
    const warnings = this.#source && this.#list?.warnings;
    if (warnings && encode(warnings) !== encode(this.#confirmed.warnings)) this.#confirm({ warnings });
  }

  /**
   * @param {Set<RowList>} lists
   * @param {unknown} cause
   * @param {boolean} temporary
   */
  fail(lists, cause, temporary) {
    const error = cause instanceof Error ? cause : new Error('the connection was lost', { cause });
    if (!this.#list || !lists.has(this.#list)) {
      if (this.#longer && lists.has(this.#longer.list)) this.#stopLoading(error);
      return;
    }
    if (temporary && !this.#list.missingUntil) return this.#confirm({ status: this.#source ? 'reconnecting' : 'loading', error });
    this.#stopLoading(error);
    this.#placeholder = undefined;
    if (!temporary) this.#list = undefined;
    const repeated = this.#confirmed.error?.message === error.message;
    this.#discard({ ...loading, status: 'error', error: repeated ? this.#confirmed.error : error });
  }

  /** Replaces the snapshot if anything has changed. */
  render() {
    const overlays = this.#overlays.filter(({ write }) => this.#client.liveSet.writes.has(write));
    if (!this.#changed && overlays.length === this.#overlays.length) return;
    this.#overlays = overlays;
    this.#changed = false;
    const rows = overlays.reduce((before, { update }) => guarded(() => [...update([...before])]) ?? before, this.#confirmed.rows);
    this.snapshot = { ...this.snapshot, ...this.#confirmed, rows: Object.freeze(rows) };
  }

  notify() {
    for (const [entry, seen] of this.#listeners) {
      if (seen === this.snapshot) continue;
      this.#listeners.set(entry, this.snapshot);
      guarded(() => entry.listener(this.snapshot));
    }
  }

  /** @param {Partial<typeof loading>} change */
  #confirm(change) {
    this.#changed ||= Object.entries(change).some(([name, value]) => Reflect.get(this.#confirmed, name) !== value);
    this.#confirmed = { ...this.#confirmed, ...change };
  }

  /** @param {typeof loading} replacement */
  #discard(replacement) {
    this.#changed ||= this.#overlays.length > 0;
    this.#source = undefined;
    this.#overlays = [];
    this.#confirm(replacement);
  }

  /** @param {unknown} [error] */
  #stopLoading(error) {
    this.#longer?.settle(error);
    this.#longer = undefined;
  }

  /** @param {number} limit */
  #listOf(limit) {
    const { sql } = this.#request;
    const limited = limit === Infinity ? sql : `${sql.trimEnd().replace(/;\s*(--[^'\n]*|\/\*[^']*\*\/)?$/, '')}\nLIMIT ${limit + 1}`;
    return new RowList({ ...this.#request, sql: limited }, this.#client.settings.integers);
  }
}

/**
 * Calls code of the application. Its exception is reported as uncaught and affects no other result.
 * @template T
 * @param {() => T} call
 */
function guarded(call) {
  try {
    return call();
  } catch (error) {
    queueMicrotask(() => {
      throw error;
    });
    return undefined;
  }
}
