import type { Client, LiveOptions, LiveQueryOptions, LiveRows, Row, Snapshot } from './index.js';

export interface Store<T> {
  subscribe: (listener: (value: T) => void) => () => void;
}

/**
 * Returns a live query as a Svelte store. Call it in `$derived` if its arguments can change. While
 * sql is null, no query runs.
 */
export function useLiveQuery<R = Row>(client: Client, sql: string | null, options?: LiveOptions): LiveRows<R>;

/** Returns a store that follows a store of the SQL and the options, which are compared by value. */
export function useLiveQuery<R = Row>(client: Client, query: Store<LiveQueryOptions & { sql: string | null }>): Store<Snapshot<R>>;
