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
 * The errors that can mean a missing table, and for how many ms they are retried. The server does
 * not tell a user without privileges whether a table exists.
 */
const missingTable = new Map([['unknown_table', Infinity], ['unknown_namespace', Infinity], ['forbidden', 300_000]]);

/** The time in ms for which a change of the set waits for the first state of the previous request. */
const answerWithin = 1000;

/**
 * Runs all live results of a client as one set of queries, which the server advances together.
 * When a result is added or removed, a new request resumes the others at their positions.
 */
export class LiveSet {
  /** @type {Set<LiveRows>} those that have listeners */
  results = new Set();
  #client;
  #request = new AbortController();
  #outdated = false; // the request must be replaced
  /** @type {{ since: number, lists: Set<RowList> }} the request, until it delivers a state */
  #unanswered = { since: 0, lists: new Set() };
  #failures = 0; // consecutive requests in which a query has failed temporarily
  #completeSince = Infinity; // since when all queries have been running
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #retry;

  /** @param {Client} client */
  constructor(client) {
    this.#client = client;
    /** @type {PendingWrites} */
    this.writes = new PendingWrites(this, client.seen);
  }

  /**
   * Replaces the request once the calling code has finished changing the set. A request first gets
   * time to deliver a state, or frequent changes would keep all results from advancing.
   */
  restart() {
    this.#outdated = true;
    queueMicrotask(() => {
      if (!this.#outdated) return;
      const lists = this.#lists();
      const remaining = this.#unanswered.since + answerWithin - performance.now();
      clearTimeout(this.#retry);
      this.#retry = undefined;
      if (remaining > 0 && !this.#request.signal.aborted && lists.some((list) => this.#unanswered.lists.has(list))) {
        this.#retry = setTimeout(() => this.restart(), remaining);
        return;
      }
      this.#outdated = false;
      this.#request.abort();
      this.#request = new AbortController();
      this.#unanswered = { since: performance.now(), lists: new Set(lists) };
      if (lists.length > 0) void this.#run(this.#request.signal);
    });
  }

  /** Discards the rows of the former user, and starts all queries again. */
  changeUser() {
    this.#request.abort();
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
        if (session.ended) return;
        this.writes.offer(state);
        if (signal.aborted) return;
        this.#unanswered.lists.clear();
        if (this.#outdated) this.restart();
      }
    } catch (error) {
      if (signal.aborted) return;
      this.#request.abort();
      if (error instanceof KalamError && error.code === 'forbidden') { // a dropped table may have had the user's only grant
        for (const list of this.#lists()) this.#ended(list, error);
        return;
      }
      // New queries may have taken the set past a limit, so the others try again without them.
      const added = this.#lists().filter((list) => !list.position);
      this.restart();
      this.#report(added.length > 0 ? added : this.#lists(), error, false);
    }
  }

  /**
   * Returns the consistent states that one connection delivers.
   * @param {Session} session
   * @param {AbortSignal} signal
   * @returns {AsyncGenerator<import('./pendingwrites.js').State, void, void>}
   */
  async *#states(session, signal) {
    const open = new Map(this.#lists().map((list, i) => [i, { list, id: '', frames: /** @type {Frame[]} */ ([]) }]));
    const queries = [...open.values()].map(({ list }) => ({ ...list.request, from: list.position || undefined }));
    const includes = this.writes.acknowledged();
    const written = includes.every((write) => write.position) ? this.#client.seen.toString() : 'latest';
    const atLeast = includes.length > 0 ? written : this.#client.atLeast({});
    let token;
    for await (const frame of await session.lines.subscribe(stringify({ queries, at_least: atLeast }), signal)) {
      signal.throwIfAborted();
      const { event, data } = frame;
      const query = open.get(data.query);
      if (event === 'error') throw new KalamError(data.error, 0);
      if (event === 'expiring') token = session.tokens?.renewStream(session, [...open.values()].find(({ id }) => id)?.id ?? '', token);
      if (event === 'subscribed' && query) [query.id, token] = [data.id, session.tokens?.last];
      if ((event === 'subscribed' || event === 'warnings') && query) query.list.warnings = data.warnings ?? [];
      if (event === 'warnings') this.update((result) => result.showWarnings()); // no "consistent" need follow
      if (rowEvents.has(event)) query?.frames.push(frame);
      if (event === 'ended' && query) {
        open.delete(data.query);
        if (open.size === 0) this.#request.abort();
        this.#ended(query.list, new KalamError(data.error, 0));
      }
      if (event !== 'consistent') continue;
      const ready = [...open].filter(([i, { list, frames }]) => data.queries[i] && this.#advance(list, frames, data.queries[i]));
      if (ready.length === queries.length) this.#completeSince = Math.min(this.#completeSince, performance.now());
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
    const patience = missingTable.get(error.code);
    if (patience) list.awaitTable(patience);
    // A migration can pass through other errors, such as a missing grant on the new table.
    const temporary = mayPass(error) || error.code === 'invalid_position' || performance.now() < list.missingUntil;
    const { backoff } = this.#client.settings;
    // A server under load may accept a query and end it soon afterward.
    if (performance.now() - this.#completeSince >= (mayPass(error) ? backoff.longest : 0)) this.#failures = 0;
    this.#completeSince = Infinity;
    if (temporary) this.#retry ??= setTimeout(() => this.restart(), pause(backoff, this.#failures++, error));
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
