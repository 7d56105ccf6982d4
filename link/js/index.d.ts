import type { Auth, SessionStorage } from './auth.js';

export type { Auth, SessionStorage };

/** A JSON value, with 64-bit integers as bigint. */
export type Value = null | boolean | number | bigint | string | Value[] | { [name: string]: Value };

/**
 * A value that can be sent. Dates become ISO text in UTC, bigints exact integers. A DATE column takes
 * a Date at midnight in UTC, such as new Date('2026-01-31').
 */
export type Input = null | undefined | boolean | number | bigint | string | Date | readonly Input[] | { readonly [name: string]: Input };

/**
 * A row by column name. BIGINT is a bigint unless the client has `integers: "number"`. SMALLINT,
 * INTEGER, REAL and DOUBLE are numbers, except for the strings "NaN", "Infinity" and "-Infinity".
 * DECIMAL, dates, times, UUID and BLOB (base64) are strings. JSON is parsed, with integers beyond
 * 2^53 as bigint.
 */
export type Row = { [column: string]: Value };

export interface Column {
  name: string;
  /** The SQL type: BIGINT, DECIMAL(10,2), TEXT[] ... */
  type: string;
}

/** Where and when a row was changed. Rows of a result have an index instead, if it has ORDER BY. */
export interface Origin {
  partition?: number;
  /** In the partition; also the row's version. */
  offset?: bigint;
  timestamp?: string;
  /** Index in the list as it is after the event before, from 0. */
  index?: number;
  /** Index where an updated row was. */
  oldIndex?: number;
}

/**
 * An event of a live query. `position` is where another subscription can resume with `from`: after
 * the event or, for the changes of a result, after the last "progress", because several of them
 * belong to the position that follows.
 */
export type Event<R = Row> =
  | ({ type: 'row'; row: R } & Origin)
  | { type: 'ready'; position: string }
  | ({ type: 'insert'; row: R; transition?: 'insert' | 'enter'; position: string } & Origin)
  | ({ type: 'update'; old: R; new: R; position: string } & Origin)
  | ({ type: 'delete'; row: R; transition?: 'delete' | 'leave'; position: string } & Origin)
  | { type: 'progress'; position: string }
  /** All rows received so far are void. The initial rows follow again. */
  | { type: 'reset'; reason: string };

/**
 * A bearer token, or a function that is called for the first one, and for another when the one
 * before is about to expire or the server refuses it. If the function fails, or has no new token
 * yet, it is called again. It must return tokens of one user: see `setToken`.
 */
export type Token = string | (() => string | Promise<string>);

export interface ClientOptions {
  /** Headers of every request. */
  headers?: Record<string, string>;
  token?: Token;
  /** Keeps the session of `auth` across reloads and tabs. Other credentials take precedence. */
  storage?: SessionStorage;
  /** Namespace of tables that are named without one; default "default". */
  namespace?: string;
  /**
   * Pauses before a retry in ms. They are random: up to `first` after the first failure, then
   * growing up to `longest`. Default 100 and 10000.
   */
  backoff?: { first: number; longest: number };
  /**
   * For how many ms a request is repeated after its first failure; default 30000, or 10000 if the
   * server has never answered. Live queries connect again until they are closed.
   */
  patience?: number;
  /**
   * After so many ms without an answer an attempt is given up and repeated; default 10000. Later
   * attempts and large requests get more time, and a statement as much as the server works on it.
   */
  timeout?: number;
  /**
   * Writes are applied in the order of the calls; default true. With false each write is sent at
   * once, and those that are not awaited may be applied in any order.
   */
  ordered?: boolean;
  /**
   * Called with the reason before each retry. Without it there is a warning on the console when the
   * server has not answered for two seconds.
   */
  onRetry?: (error: unknown) => void;
  /**
   * The type of BIGINT and HUGEINT (sums) in rows. "number" is what JSON and other code expect; a
   * row with an integer that is not exact as a number, beyond 2^53, fails. "bigint" is always a
   * bigint. By default BIGINT is a bigint, and HUGEINT a number if that is exact.
   */
  integers?: 'bigint' | 'number';
  /**
   * Queries and live queries include the earlier writes of this client, on whichever node of a
   * cluster they run.
   */
  readOwnWrites?: boolean;
  fetch?: typeof fetch;
}

export interface RequestOptions {
  signal?: AbortSignal;
}

export interface StatementOptions extends RequestOptions {
  /** Values of $1, $2, ... */
  params?: readonly Input[];
  namespace?: string;
  /** A position that reads must include. */
  atLeast?: string;
  /**
   * The name under which the server remembers that a write was done; default a random one for each
   * call. With an empty key the request is sent only once.
   */
  idempotencyKey?: string;
}

/** These apply to every statement of a transaction. */
export interface TransactionOptions extends RequestOptions {
  /** The default is 'read committed'. After `serialization_failure`, run the transaction again. */
  isolation?: 'read committed' | 'repeatable read' | 'serializable';
  namespace?: string;
}

/** An open transaction. Its statements run one at a time, in the order of the calls. */
export interface Transaction extends Pick<Client, 'query' | 'exec'> {
  /** Calls run within a savepoint. If it throws, only its changes are undone. */
  transaction<T>(run: (tx: Transaction) => T | Promise<T>): Promise<T>;
}

export interface SubscribeOptions extends RequestOptions {
  params?: readonly Input[];
  namespace?: string;
  atLeast?: string;
  /** Start after this position, or at "offset:N", without initial rows. */
  from?: string;
  /** Start with the rows that match now; default true. */
  snapshot?: boolean;
  /** Start with only the n rows that were changed last. */
  lastRows?: number;
  /** The SQL dialect of the query; default "kalam". */
  dialect?: 'kalam' | 'postgres';
  /** Merge changes of the same row that wait for a slow loop. */
  coalesce?: boolean;
  /**
   * Makes the live query durable. A later subscription with the same name resumes after the last
   * acknowledged position, and ends the one that is open.
   */
  name?: string;
  /** Replace another query that is stored under the name. Without it that is an error. */
  replace?: boolean;
}

export interface WriteOptions extends RequestOptions {
  idempotencyKey?: string;
  /** Store all rows or none, however many. */
  atomic?: boolean;
}

export interface ReadOptions extends RequestOptions {
  atLeast?: string;
  /**
   * Add the row's version as the member `_version`, a bigint. A write of that row then fails if the
   * row was changed meanwhile.
   */
  version?: boolean;
}

export interface Result<R = Row> {
  /** Columns of the same name are numbered: id, id_1. */
  columns: Column[];
  rows: R[];
  rowCount: number;
  position: string;
}

export interface Written {
  rowCount: number;
  position: string;
  /** The generated IDs and event versions of the first 1,000 rows of an insert or upsert. */
  generated?: Row[];
}

/**
 * A live query. Leaving a loop over it frees its resources on the server. Another loop resumes
 * after the last event.
 */
export interface Subscription<R = Row> extends AsyncIterable<Event<R>> {
  /** The position after the last event that a loop has received; empty before "ready". */
  readonly position: string;
  /** The server's current warnings, such as that a table has stopped following its source. */
  readonly warnings: readonly string[];
  /** Ends the subscription, and the loop that reads it without an error. */
  close(): void;
  /**
   * Acknowledges everything up to the position, for a live query with a name. A position from
   * before a reset has no effect. From a change of user until "ready" it fails with user_changed.
   */
  acknowledge(position: string, options?: RequestOptions): Promise<void>;
}

export interface LiveOptions {
  params?: readonly Input[];
  namespace?: string;
  /** For a query with ORDER BY and no LIMIT: the number of rows at first, and for each `loadMore`. */
  pageSize?: number;
  /** Lists the rows in reverse order, such as the newest messages with the oldest first. */
  reverse?: boolean;
  /** For a stream: keeps only this many of the newest rows. */
  lastRows?: number;
  /** The SQL dialect of the query; default "kalam". */
  dialect?: 'kalam' | 'postgres';
  /** A running result of the same client, whose current rows this one shows while it is loading. */
  previous?: LiveRows<any>;
}

/** The options of `useLiveQuery`. */
export interface LiveQueryOptions extends Omit<LiveOptions, 'previous'> {
  /** When the arguments change, keeps the rows until the new query has its result. */
  keepPreviousRows?: boolean;
}

export interface LiveState<R = Row> {
  /** An unchanged row keeps its object from one snapshot to the next. Do not modify it. */
  readonly rows: readonly R[];
  readonly columns: readonly Column[];
  /** While reconnecting, the rows are the last known ones. After an error there are none. */
  readonly status: 'loading' | 'live' | 'reconnecting' | 'error';
  /** Why the query has ended or is being retried. */
  readonly error: Error | undefined;
  /** The server's current warnings, such as that a table has stopped following its source. */
  readonly warnings: readonly string[];
  /** With `pageSize`: whether there are further rows. */
  readonly hasMore: boolean;
}

export interface LiveActions<R = Row> {
  /** Adds a page, and resolves when it is shown. */
  loadMore: () => Promise<void>;
  /**
   * Shows `update(rows)` until the rows include the write or the write fails, and returns the write.
   * `update` is called again whenever the rows change, and must not modify a row.
   */
  optimistic: <T extends PromiseLike<unknown>>(update: (rows: R[]) => readonly R[], write: T) => T;
}

export interface Snapshot<R = Row> extends LiveState<R>, LiveActions<R> {}

/** The result of a live query as a list. All results of a client change together. */
export interface LiveRows<R = Row> extends LiveActions<R> {
  /** The current state. Each change replaces the object. */
  readonly snapshot: Snapshot<R>;
  /**
   * Calls the listener now and after each change, and returns the function that removes it. The
   * query runs while it has a listener.
   */
  subscribe: (listener: (snapshot: Snapshot<R>) => void) => () => void;
}

/** The key of a row. A BLOB is base64, as in rows, or a Uint8Array. */
export type Key = Input | Uint8Array | readonly (Input | Uint8Array)[];

export interface WriterOptions {
  /** For how many ms a row may wait for others to share its request; default 5. */
  linger?: number;
  /** The size of the unacknowledged rows, in characters of JSON, at which `append` waits; default 262,144. */
  bufferSize?: number;
  /** Aborts the writer. */
  signal?: AbortSignal;
}

/**
 * Inserts rows in order and exactly once, without waiting for each reply. The writers of one client
 * and table share their requests. After a failure, all promises reject with a WriterError.
 */
export interface Writer<R extends object = object> {
  /**
   * Adds a copy of one row at once, or throws a TypeError. The promise resolves when the buffer has
   * room for more. If it is ignored, the buffer has no limit.
   */
  append(row: R): Promise<void>;
  /** Waits until the rows that were appended before the call are stored. */
  flush(): Promise<void>;
  /** Ends the writer and waits until its rows are stored. */
  close(): Promise<void>;
  /** Ends the writer and discards the rows that were not sent yet. */
  abort(reason?: unknown): void;
  /** The number of rows that are known to be stored. */
  readonly stored: number;
  /** A position for `atLeast` that includes the stored rows, or "" if there are none. */
  readonly position: string;
}

/** A writer has stopped. */
export class WriterError extends Error {
  /** The writer's first rows that are stored. */
  readonly stored: number;
  /** The next rows, which were sent without a conclusive answer. No later row is stored. */
  readonly uncertain: number;
  /** A KalamError if the server has refused the next row. */
  readonly cause: unknown;
}

export interface Table {
  /** Returns the row with a key, which is an array if it has several columns. */
  read<R = Row>(key: Key, options?: ReadOptions): Promise<R | undefined>;
  /** Stores new rows. It fails if a key exists already. */
  insert(rows: object | readonly object[], options?: WriteOptions): Promise<Written>;
  /** Stores rows, in place of those with the same keys. */
  upsert(rows: object | readonly object[], options?: WriteOptions): Promise<Written>;
  /** Changes the columns that rows name beside their key, and keeps the others. */
  patch(rows: object | readonly object[], options?: WriteOptions): Promise<Written>;
  /** Removes the rows with these keys. */
  delete(keys: object | readonly object[], options?: WriteOptions): Promise<Written>;
  /** Returns a writer that inserts rows as the current user. */
  writer<R extends object = object>(options?: WriterOptions): Writer<R>;
}

export interface EventTableOptions {
  /** Default "stream". */
  streamColumn?: string;
  /** Default "version". */
  versionColumn?: string;
}

export interface AppendOptions extends RequestOptions {
  /**
   * The current version, or 0 for a new stream; default: append at the end. If it is wrong, the
   * error has the code `version_conflict` and `conflict.currentVersion`.
   */
  expectedVersion?: bigint | number;
  idempotencyKey?: string;
}

export interface RangeOptions extends RequestOptions {
  /** The first version to return; default the oldest, or with `backward` the newest. */
  from?: bigint | number;
  backward?: boolean;
  limit?: number;
  atLeast?: string;
}

export interface EventWriterOptions extends WriterOptions {
  /** The current version. The writer then stops with `version_conflict` if anyone else appends. */
  expectedVersion?: bigint | number;
}

export interface EventTable {
  /** Appends rows atomically and returns the new version. Their stream and version are ignored. */
  append(stream: Input, events: object | readonly object[], options?: AppendOptions): Promise<bigint>;
  read<R = Row>(stream: Input, options?: RangeOptions): Promise<R[]>;
  /** Returns a writer of events. Their stream and version are ignored. */
  writer<R extends object = object>(stream: Input, options?: EventWriterOptions): Writer<R>;
}

/** The SQL that commits together with the acknowledgement of a job. */
export interface Effect {
  /** Statements separated by semicolons, without BEGIN or COMMIT. They share `params`. */
  sql: string;
  params?: readonly Input[];
}

export type Handler<R = Row> = (job: R) => Effect | void | Promise<Effect | void>;

export interface WorkOptions extends RequestOptions {
  /**
   * The delay in ms after the first failed attempt of a job; default 1000. It doubles with each
   * attempt, up to a factor of 1024.
   */
  retryDelay?: number;
  /** Receives the errors that do not end the worker; default: a warning on the console. */
  onError?: (error: unknown) => void;
}

export class Client {
  /** @param address http://host:port of the server; default: the server of the page */
  constructor(address?: string | URL, options?: ClientOptions);
  readonly auth: Auth;
  /**
   * Switches to another user, or signs out with null. Requests that have no answer yet fail with
   * the code `user_changed`. Live queries get "reset" and start over as the new user.
   */
  setToken(token: Token | null | undefined): void;
  /**
   * Returns the live query `SELECT columns FROM table WHERE condition`. It connects when a loop
   * reads it.
   */
  subscribe<R = Row>(sql: string, options?: SubscribeOptions): Subscription<R>;
  /** Returns the result of a live query as a maintained list. If sql is null, it stays "loading". */
  live<R = Row>(sql: string | null, options?: LiveOptions): LiveRows<R>;
  /**
   * Runs one statement and returns its result. Writes take effect once, however often the request
   * has to be sent.
   */
  query<R = Row>(sql: string, options?: StatementOptions): Promise<Result<R>>;
  /** Runs one or more statements and returns the result of each. */
  exec(sql: string, options?: StatementOptions): Promise<Result[]>;
  /**
   * Calls a function or procedure by its name or schema.name. args is an array, or an object with the
   * arguments by name. The call takes effect once, however often the request has to be sent.
   */
  call<R = Row>(name: string, args?: object, options?: Omit<StatementOptions, 'params'>): Promise<Result<R>>;
  /**
   * Calls run once in a transaction, and commits unless it throws. A failed transaction has changed
   * nothing, unless the error has the code `commit_unknown`.
   */
  transaction<T>(run: (tx: Transaction) => T | Promise<T>, options?: TransactionOptions): Promise<T>;
  /** Returns the table with the name "namespace.table". */
  table(name: string): Table;
  /** Returns the event table with a name as in `table`. Reuse it: its first read fetches a type. */
  eventTable(name: string, options?: EventTableOptions): EventTable;
  /**
   * Processes the jobs of a queue one at a time. It resolves when the signal is aborted and the
   * current job is complete, and rejects after a permanent error or a change of user.
   */
  work<R = Row>(queue: string, handle: Handler<R>, options?: WorkOptions): Promise<void>;
  /** Resolves if the server takes requests. */
  health(options?: RequestOptions): Promise<void>;
}

/** The row at which a write was refused. */
export interface Conflict {
  /** Its key columns. */
  key: Row;
  /** Its place among the rows of the write, from 1; 0: not known. */
  row: number;
  /** Its version now; null if there is no such row. */
  currentVersion: bigint | null;
}

/** A refusal by the server, `user_changed`, or `aborted`. */
export class KalamError extends Error {
  /** Stable name: unknown_table, duplicate_key ... */
  readonly code: string;
  readonly hint: string;
  readonly sqlstate: string;
  /** More about an error in a routine, or "". */
  readonly detail: string;
  /** The name of the violated constraint, or "". */
  readonly constraint: string;
  /** The schema of the violated constraint, or "". */
  readonly schema: string;
  /** The table of the violated constraint, or "". */
  readonly table: string;
  /** The column whose value is NULL or invalid, or "". */
  readonly column: string;
  /**
   * HTTP status; 0 if the error ended a live query or came after the results of earlier statements.
   */
  readonly status: number;
  /** 1-based statement of several; 0: none. */
  readonly statement: number;
  /** The seconds that the server asks the client to wait before a retry; 0: not known. */
  readonly retryAfter: number;
  /** Of a write that is stored in steps: number of rows stored before the error. */
  readonly rowsKept: number;
  /** Results of the statements before the one that failed. */
  readonly results: Result[];
  readonly conflict: Conflict | undefined;
}

/**
 * Returns value as JSON, like JSON.stringify, but with bigints as exact numbers, and with "NaN",
 * "Infinity" and "-Infinity" for the numbers that JSON lacks.
 */
export function stringify(value: unknown, space?: string | number): string;
