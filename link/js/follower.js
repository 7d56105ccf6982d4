import { encode } from './json.js';

/** @import { Client, LiveQueryOptions, LiveRows, Snapshot } from './index.js' */

/** Passes the snapshots of a query whose arguments change to one listener. */
export class Follower {
  #client;
  #listener;
  /** @type {{ key: string | undefined, live: LiveRows, stop: () => void } | undefined} */
  #current;

  /**
   * @param {Client} client
   * @param {(snapshot: Snapshot) => void} listener
   */
  constructor(client, listener) {
    this.#client = client;
    this.#listener = listener;
  }

  /**
   * Replaces the query if the arguments have changed. If they are invalid, no rows remain.
   * @param {string | null} sql
   * @param {LiveQueryOptions} options
   */
  follow(sql, { keepPreviousRows, ...options }) {
    const key = encode([sql, options]);
    if (key === this.#current?.key) return;
    let live = this.#client.live(null);
    try {
      live = this.#client.live(sql, { ...options, previous: keepPreviousRows ? this.#current?.live : undefined });
    } finally {
      this.stop();
      this.#current = { key, live, stop: live.subscribe(this.#listener) };
    }
  }

  stop() {
    this.#current?.stop();
    this.#current = undefined;
  }
}
