import { KalamError, mayPass } from './error.js';
import { wait } from './retry.js';
import { resultsOf, single, statementOf } from './statement.js';

/** @import { Client } from './client.js' */
/** @import { StatementOptions } from './index.js' */
/** @import { Session } from './session.js' */

/** A job that ends within this many ms needs no request for its lease. */
const quickJob = 100;
const shortestRenewal = 1000;
/** After this many renewals, the time that the handler has set is past. */
const extendedAfter = 2;
/** setTimeout overflows at about 25 days. */
const longestPause = 86_400_000;
/** This many characters of an error are recorded with its job. */
const longestError = 2000;

/** @param {number} ms */
const interval = (ms) => `${Math.round(ms)} milliseconds`;

/** @param {unknown} error */
const isConflict = (error) => error instanceof KalamError && error.code === 'version_conflict';

/**
 * A worker's hold on a job. Every update of the job changes its offset, but only TAKE counts an
 * attempt, so the worker holds the job for as long as the number of attempts is the same.
 */
export class Lease {
  #client;
  #session;
  #queue;
  #job; // the handler can modify it
  #taken;
  #offset;
  #held;
  #length = 0; // of the lease, if the handler has used a notable part of it
  /** @type {unknown} the conflict that has revealed an update by the handler */
  #updated;
  #distant = false; // the last update has set a time at least half a lease away
  #outlasted = 0; // renewals since a distant update

  /**
   * @param {Client} client
   * @param {Session} session
   * @param {string} queue is quoted
   * @param {any} job
   */
  constructor(client, session, queue, job) {
    this.#client = client;
    this.#session = session;
    this.#queue = queue;
    this.#job = job;
    this.#taken = { ...job };
    this.#offset = BigInt(job._offset);
    this.#held = `WHERE _job = ${BigInt(job._job)} AND _attempts = ${BigInt(job._attempts)}`;
  }

  /**
   * Renews the lease while handle runs.
   * @template T
   * @param {() => T} handle
   * @param {(error: unknown) => void} onError gets the error of the last renewal
   */
  async during(handle, onError) {
    const done = new AbortController();
    const renewing = this.#renew(done.signal);
    try {
      return await handle();
    } finally {
      done.abort();
      const error = await renewing;
      if (error) onError(error);
    }
  }

  /**
   * Deletes the job and commits the effect, unless another worker has taken the job. A handler that
   * updates its job and returns no effect has postponed it, unless the update was a mere extension:
   * it set a distant time, and the handler was still running at that time.
   * @param {{ sql: string, params?: StatementOptions['params'] }} effect
   */
  acknowledge({ sql, params }) {
    return this.#whileHeld(async () => {
      if (this.#session.ended) throw this.#session.ended;
      if (this.#updated && !sql && this.#outlasted < extendedAfter) throw this.#updated;
      // The effect gets almost a whole lease, because a later renewal would invalidate its transaction.
      if (sql && this.#length) await this.#extend(this.#length, 0.9).catch(() => {}); // the transaction reports a lasting error
      await this.#client.exec(`BEGIN; DELETE FROM ${this.#queue} ${this.#unchanged()}; ${sql}\n; COMMIT`, { params });
    });
  }

  /**
   * Makes the job due after a delay and records the cause, unless the lease is lost or the handler has
   * updated it.
   * @param {number} ms
   * @param {unknown} cause
   */
  async postpone(ms, cause) {
    if (this.#updated) return;
    const update = `UPDATE ${this.#queue} SET _due = now() + $1::INTERVAL`;
    const record = async () => this.#row(`${update}, _error = $2 ${this.#unchanged()}`, { params: [interval(ms), String(cause).slice(0, longestError)] });
    await record().catch((error) => {
      if (isConflict(error) || error instanceof KalamError && mayPass(error)) throw error;
      // The queue may lack the column, or the user the privilege.
      return this.#row(`${update} ${this.#unchanged()}`, { params: [interval(ms)] });
    }).catch((error) => {
      if (!isConflict(error)) throw error;
    });
  }

  /**
   * Extends the lease whenever less than 45 % of it remains, and returns the error of the last
   * request. It does not shorten a lease that the handler has extended, and uses the server's clock.
   * @param {AbortSignal} done
   */
  async #renew(done) {
    const began = performance.now();
    let [length, pause] = [0, quickJob];
    let failure;
    while (await wait(Math.min(pause, longestPause), done).then(() => true, () => false)) {
      [pause, failure] = [length / 5 || shortestRenewal, undefined];
      try {
        if (length) {
          await this.#whileHeld(() => this.#extend(length, 0.45), length);
          if (this.#distant) this.#outlasted++;
        } else {
          const left = Date.parse(this.#taken._due) - Date.parse((await this.#row('SELECT now() AS now', {})).now);
          length = Math.max(left + performance.now() - began, shortestRenewal);
          pause = Math.max(left - 0.4 * length, 0);
        }
      } catch (error) {
        failure = error;
      }
    }
    if (performance.now() - began > 0.1 * length) this.#length = length;
    return isConflict(failure) ? undefined : failure;
  }

  /**
   * Restores the length of the lease if less than a share of it remains, and otherwise has a conflict.
   * @param {number} length
   * @param {number} share
   */
  async #extend(length, share) {
    const sql = `UPDATE ${this.#queue} SET _due = now() + $1::INTERVAL ${this.#unchanged()} AND _due < now() + $2::INTERVAL RETURNING _offset`;
    this.#follow(await this.#row(sql, { params: [interval(length), interval(share * length)] }));
  }

  /**
   * Repeats a write for as long as it conflicts with an update by the handler.
   * @param {() => Promise<void>} write
   * @param {number} length of the lease
   */
  async #whileHeld(write, length = 0) {
    for (;;) {
      try {
        return await write();
      } catch (error) {
        if (!isConflict(error)) throw error;
        const tried = this.#offset;
        const sql = `SELECT _offset, (_due >= _timestamp + $1::INTERVAL) IS TRUE AS distant FROM ${this.#queue} ${this.#held}`;
        const row = await this.#row(sql, { params: [interval(length / 2)], atLeast: 'latest' });
        this.#follow(row);
        if (this.#offset === tried) throw error;
        [this.#updated, this.#distant, this.#outlasted] = [error, row.distant, 0];
      }
    }
  }

  #unchanged() {
    return `WHERE _job = ${BigInt(this.#taken._job)} AND _offset = ${this.#offset}`;
  }

  /** @param {any} row has the new offset; undefined if the statement has matched no job */
  #follow(row) {
    if (!row) return;
    this.#offset = BigInt(row._offset);
    Reflect.set(this.#job, '_offset', row._offset); // does not fail if the handler has frozen the job
  }

  /**
   * Returns the first row of a statement, which does not wait for the client's other writes.
   * @param {string} sql
   * @param {StatementOptions} options
   */
  async #row(sql, options) {
    return single(await resultsOf(this.#client, this.#session.send(statementOf(this.#client, sql, options)))).rows[0];
  }
}
