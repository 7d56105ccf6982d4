import { KalamError, mayPass } from './error.js';
import { stringify } from './json.js';
import { PendingWrites } from './pendingwrites.js';
import { reconnecting } from './reconnect.js';
import { pause } from './retry.js';

/** @import { Client } from './client.js' */
/** @import { Frame } from './frames.js' */
/** @import { LiveRows } from './live.js' */
/** @import { RowList } from './rowlist.js' */
/** @import { Session } from './session.js' */

const rowEvents = new Set(['subscribed', 'reset', 'row', 'insert', 'update', 'delete']);

/**
 * Runs all live results of a client as one set of queries, which the server advances together.
 * When a result is added or removed, a new request resumes the others at their positions.
 */
export class LiveSet {
  /** @type {Set<LiveRows>} those that have listeners */
  results = new Set();
  #client;
  #request = new AbortController();
  #restarting = false;
  #failures = 0; // consecutive requests in which a query has failed temporarily
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #retry;

  /** @param {Client} client */
  constructor(client) {
    this.#client = client;
    /** @type {PendingWrites} */
    this.writes = new PendingWrites(this, client.seen);
  }

  /** Replaces the request once the calling code has finished changing the set. */
  restart() {
    this.#request.abort();
    clearTimeout(this.#retry);
    this.#retry = undefined;
    if (this.#restarting) return;
    this.#restarting = true;
    queueMicrotask(() => {
      this.#restarting = false;
      this.#request = new AbortController();
      if (this.#lists().length > 0) void this.#run(this.#request.signal);
    });
  }

  /** Discards the rows of the former user, and starts all queries again. */
  changeUser() {
    this.writes.clear();
    this.restart();
    this.update((result) => result.reset());
  }

  /**
   * Changes all results, and only then calls their listeners.
   * @param {(result: LiveRows) => void} [change]
   */
  update(change) {
    for (const result of this.results) {
      change?.(result);
      result.render();
    }
    for (const result of this.results) result.notify();
  }

  #lists() {
    return [...this.results].flatMap((result) => result.lists());
  }

  /** @param {AbortSignal} signal */
  async #run(signal) {
    const { session } = this.#client;
    const lost = (/** @type {unknown} */ error) => this.#report(this.#lists(), error, true);
    try {
      for await (const state of reconnecting(session, signal, () => this.#states(session, signal), lost)) {
        if (!signal.aborted) this.writes.offer(state);
      }
    } catch (error) {
      if (!signal.aborted) this.#report(this.#lists(), error, false);
    }
  }

  /**
   * Returns the consistent states that one connection delivers.
   * @param {Session} session
   * @param {AbortSignal} signal
   * @returns {AsyncGenerator<import('./pendingwrites.js').State, void, void>}
   */
  async *#states(session, signal) {
    const open = new Map(this.#lists().map((list, i) => [i, { list, frames: /** @type {Frame[]} */ ([]) }]));
    const queries = [...open.values()].map(({ list }) => ({ ...list.request, from: list.position || undefined }));
    const includes = this.writes.acknowledged();
    const atLeast = includes.length > 0 ? this.#client.seen.toString() : this.#client.atLeast({});
    let id = ''; // of any query, for renewing the token of all
    let token;
    for await (const frame of await session.lines.subscribe(stringify({ queries, at_least: atLeast }), signal)) {
      signal.throwIfAborted();
      const { event, data } = frame;
      const query = open.get(data.query);
      if (event === 'error') throw new KalamError(data.error, 0);
      if (event === 'expiring') token = session.tokens?.renewStream(session, id, token);
      if (event === 'subscribed') [id, token] = [data.id, session.tokens?.last];
      if (rowEvents.has(event)) query?.frames.push(frame);
      if (event === 'ended' && query) {
        open.delete(data.query);
        if (open.size === 0) this.#request.abort();
        this.#ended(query.list, new KalamError(data.error, 0));
      }
      if (event !== 'consistent') continue;
      const ready = [...open].filter(([i, { list, frames }]) => data.queries[i] && this.#advance(list, frames, data.queries[i]));
      if (ready.length === queries.length) this.#failures = 0;
      const results = new Map(ready.map(([, { list }]) => [list, { rows: list.rows, columns: list.columns }]));
      yield { position: data.position, includes, results };
    }
  }

  /**
   * Applies frames to a list and reports whether that has succeeded. A value may not be convertible.
   * @param {RowList} list
   * @param {Frame[]} frames
   * @param {string} position
   */
  #advance(list, frames, position) {
    try {
      list.advance(frames.splice(0), position);
      return true;
    } catch (error) {
      this.restart();
      this.#report([list], error, false);
      return false;
    }
  }

  /**
   * @param {RowList} list
   * @param {KalamError} error
   */
  #ended(list, error) {
    this.#client.seen.forgetIfLost(error);
    const temporary = mayPass(error) || error.code === 'invalid_position';
    if (temporary) this.#retry ??= setTimeout(() => this.restart(), pause(this.#client.settings.backoff, this.#failures++, error));
    this.#report([list], error, temporary);
  }

  /**
   * @param {RowList[]} lists
   * @param {unknown} error
   * @param {boolean} temporary
   */
  #report(lists, error, temporary) {
    const failed = new Set(lists);
    this.writes.withdraw(failed);
    this.update((result) => result.fail(failed, error, temporary));
  }
}
