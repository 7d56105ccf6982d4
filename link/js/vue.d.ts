import type { ComputedRef, MaybeRefOrGetter } from 'vue';
import type { Client, Input, LiveActions, LiveQueryOptions, LiveState, Row } from './index.js';

export type LiveRefs<R> = { readonly [K in keyof LiveState<R>]: ComputedRef<LiveState<R>[K]> } & LiveActions<R>;

/**
 * Returns the state of a live query as refs. The query restarts when sql, the options or a parameter
 * change, and ends with the component or effect scope. While sql is null, no query runs.
 */
export function useLiveQuery<R = Row>(
  client: Client,
  sql: MaybeRefOrGetter<string | null>,
  options?: MaybeRefOrGetter<Omit<LiveQueryOptions, 'params'> & { params?: MaybeRefOrGetter<readonly MaybeRefOrGetter<Input>[]> }>,
): LiveRefs<R>;
