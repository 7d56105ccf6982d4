import { keepPreviousData, QueryClient, type UseQueryResult, useQuery } from '@tanstack/react-query';
import { useRef } from 'react';
import { select } from './data';
import { client, isTemporary } from './http';
import type { Result } from './reply';

export const cache = new QueryClient({
  defaultOptions: {
    // The browser may be offline while a local server is reachable.
    queries: { retry: false, networkMode: 'always', gcTime: 30_000, structuralSharing: false },
    mutations: { networkMode: 'always', gcTime: 0 },
  },
});

/** Reloads everything that is on the screen. */
export const refresh = (): Promise<void> => cache.invalidateQueries();

interface Options {
  /** The shortest pause between two requests, in ms. */
  every?: number;
  /** Keep the result of the previous key until the new one arrives. */
  keep?: boolean;
}

/** Repeats a request while the tab is visible. Slow requests are repeated less often. A key of false disables it. */
export function usePoll<T>(
  key: string | false,
  load: (signal: AbortSignal) => Promise<T>,
  { every = 2000, keep }: Options = {},
): UseQueryResult<T> {
  const took = useRef(0);
  return useQuery<T>({
    queryKey: [key],
    enabled: key !== false,
    placeholderData: keep ? keepPreviousData : undefined,
    refetchInterval: ({ state }) =>
      state.error && !isTemporary(state.error) ? false : Math.max(every, 10 * took.current),
    queryFn: async ({ signal }) => {
      const start = performance.now();
      const result = await load(signal);
      took.current = performance.now() - start;
      return result;
    },
  });
}

/** Returns typed rows of system tables. The caller repeats a request that fails. */
export async function query<R>(sql: string, signal: AbortSignal): Promise<R[]> {
  return (await client.query<R>(sql, { signal, idempotencyKey: '' })).rows;
}

export function useRows<R>(sql: string | false, options?: Options): UseQueryResult<R[]> {
  return usePoll(sql, (signal) => query<R>(sql || '', signal), options);
}

/** Polls a query of users' data, whose values are returned as text. */
export function useData(sql: string | false, options?: Options): UseQueryResult<Result> {
  return usePoll(sql && `data:${sql}`, (signal) => select(sql || '', signal), options);
}
