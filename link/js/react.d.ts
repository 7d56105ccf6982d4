import type { Client, LiveQueryOptions, Row, Snapshot } from './index.js';

/**
 * Returns the current rows of a live query, and renders the component again when they change.
 * Options are compared by value. While sql is null, no query runs.
 */
export function useLiveQuery<R = Row>(client: Client, sql: string | null, options?: LiveQueryOptions): Snapshot<R>;
