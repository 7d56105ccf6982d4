import type { Client, LiveOptions, LiveRows, Row } from './index.js';

/**
 * Returns a live query as a Svelte store. Call it in `$derived` if its arguments can change. While
 * sql is null, no query runs.
 */
export function useLiveQuery<R = Row>(client: Client, sql: string | null, options?: LiveOptions): LiveRows<R>;
