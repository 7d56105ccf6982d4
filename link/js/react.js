import { useEffect, useMemo, useRef, useSyncExternalStore } from 'react';
import { encode } from './json.js';

/** @type {typeof import('./react.js').useLiveQuery<any>} */
export const useLiveQuery = (client, sql, { keepPreviousRows, ...options } = {}) => {
  const shown = useRef(/** @type {import('./index.js').LiveRows | undefined} */ (undefined));
  const live = useMemo(() => client.live(sql, { ...options, previous: keepPreviousRows ? shown.current : undefined }), [client, sql, encode(options)]);
  useEffect(() => void (shown.current = live), [live]);
  return useSyncExternalStore(live.subscribe, () => live.snapshot, () => live.snapshot);
};
