import { Batcher } from './batcher.js';
import { KalamError } from './error.js';
import { encode } from './json.js';
import { whenAborted } from './signal.js';

/** @import { Progress } from './batcher.js' */
/** @import { Client } from './client.js' */
/** @import { WriterOptions } from './index.js' */

const resolved = Promise.resolve();

/** Inserts rows in order and exactly once, without waiting for each reply. */
export class Writer {
  #batcher;
  #linger;
  #bufferSize;
  #complete;
  #forgetSignal = () => {};
  #closed = false;
  /** @type {Progress} */
  #progress = { appended: 0, stored: 0, sent: 0, buffered: 0, position: '', notify: () => this.#notify() };
  /** @type {{ done: () => boolean, resolve: () => void, reject: (error: unknown) => void }[]} */
  #waiters = [];
  /** @type {Promise<void> | undefined} shared by the appends that wait for the buffer */
  #room;

  /**
   * @param {Client} client
   * @param {string} path of the table's rows
   * @param {WriterOptions} options
   * @param {(text: string, count: number) => string} complete gets a row and the number of earlier ones
   */
  constructor({ session, seen }, path, { linger = 5, bufferSize = 256 << 10, signal }, complete = (text) => text) {
    if (!Number.isFinite(linger) || linger < 0 || !(bufferSize > 0)) {
      throw new TypeError('linger must be a number of ms from 0, and bufferSize must be positive');
    }
    this.#batcher = session.batchers.get(path) ?? new Batcher(session, path, seen);
    session.batchers.set(path, this.#batcher);
    this.#linger = linger;
    this.#bufferSize = bufferSize;
    this.#complete = complete;
    this.#forgetSignal = whenAborted(signal, (reason) => this.abort(reason));
  }

  /** Keeps Vue from wrapping the object in a proxy, which cannot access private fields. */
  get [Symbol.toStringTag]() {
    return 'KalamWriter';
  }

  get stored() {
    return this.#progress.stored;
  }

  get position() {
    return this.#progress.position;
  }

  /** @param {object} row */
  append(row) {
    const progress = this.#progress;
    if (progress.error) return handled(Promise.reject(progress.error));
    if (this.#closed) throw new TypeError('the writer is closed');
    const text = encode(row);
    if (text?.[0] !== '{') throw new TypeError('a row is one object');
    this.#batcher.add(progress, this.#complete(text, progress.appended), this.#linger);
    if (this.#hasRoom()) return resolved;
    this.#batcher.hurry();
    return (this.#room ??= handled(this.#wait(() => this.#hasRoom())));
  }

  flush() {
    const { appended } = this.#progress;
    return this.#wait(() => this.stored >= appended);
  }

  close() {
    this.#closed = true;
    return this.flush().finally(this.#forgetSignal);
  }

  /** @param {unknown} [reason] */
  abort(reason = new KalamError({ code: 'aborted', message: 'the writer was aborted' }, 0)) {
    if (!this.#closed || this.stored < this.#progress.appended) this.#batcher.stop(this.#progress, reason);
  }

  #hasRoom() {
    return this.#progress.buffered < this.#bufferSize;
  }

  /**
   * Rows do not linger while a call waits for them.
   * @param {() => boolean} done
   * @returns {Promise<void>}
   */
  #wait(done) {
    const { error, stored, sent, appended } = this.#progress;
    if (error) return Promise.reject(error);
    if (done()) return resolved;
    if (stored + sent < appended) this.#batcher.hurry();
    return new Promise((resolve, reject) => this.#waiters.push({ done, resolve, reject }));
  }

  #notify() {
    const { error } = this.#progress;
    const waiters = this.#waiters;
    if (error) this.#forgetSignal();
    if (waiters.length === 0) return false;
    if (this.#hasRoom()) this.#room = undefined;
    this.#waiters = [];
    for (const waiter of waiters) {
      if (error) waiter.reject(error);
      else if (waiter.done()) waiter.resolve();
      else this.#waiters.push(waiter);
    }
    return true;
  }
}

/**
 * Lets the caller ignore the result of append, because flush and close report the same error.
 * @param {Promise<void>} promise
 */
function handled(promise) {
  promise.catch(() => {});
  return promise;
}
