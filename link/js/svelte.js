import { Follower } from './follower.js';

/** @import { Client, LiveQueryOptions, Snapshot } from './index.js' */
/** @import { Store } from './svelte.js' */

/**
 * @param {Client} client
 * @param {string | null | Store<LiveQueryOptions & { sql: string | null }>} query
 * @param {LiveQueryOptions} [options]
 * @returns {Store<Snapshot>}
 */
export function useLiveQuery(client, query, { keepPreviousRows, ...options } = {}) {
  if (query === null || typeof query !== 'object') {
    if (keepPreviousRows) throw new TypeError('keepPreviousRows needs a store: useLiveQuery(client, toStore(() => ({ sql, params, keepPreviousRows: true })))');
    return client.live(query, options);
  }
  return {
    subscribe(listener) {
      const follower = new Follower(client, listener);
      const stop = query.subscribe(({ sql, ...current }) => follower.follow(sql, current));
      return () => {
        stop();
        follower.stop();
      };
    },
  };
}
