import { useMemo, useSyncExternalStore } from 'react';
import { encode } from './json.js';

/** @type {typeof import('./react.js').useLiveQuery<any>} */
export const useLiveQuery = (client, sql, options = {}) => {
  const live = useMemo(() => client.live(sql, options), [client, sql, encode(options)]);
  return useSyncExternalStore(live.subscribe, () => live.snapshot, () => live.snapshot);
};
