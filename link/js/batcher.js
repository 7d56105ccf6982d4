import { KalamError, mayPass, WriterError } from './error.js';
import { randomKey } from './key.js';

/** @import { Frontier } from './position.js' */
/** @import { Session } from './session.js' */

/**
 * The state of one writer.
 * @typedef {object} Progress
 * @property {number} appended
 * @property {number} stored
 * @property {number} sent rows in the current request
 * @property {number} buffered characters of the rows that are not stored yet
 * @property {string} position
 * @property {WriterError} [error]
 * @property {() => boolean} notify is called when stored or error changes, and reports whether a
 *   call was waiting
 */

/** @typedef {{ writer: Progress, text: string }} QueuedRow */

/** Limits of a batch. The server stores 1,000 rows and 1 MiB atomically; a character takes up to 3 bytes. */
const most = { rows: 1000, characters: 256 << 10 };

/**
 * Sends the rows of all writers of one table and user. A batch is a single insert, because the
 * server's cost is mostly for each commit and idempotency key. One batch is sent at a time.
 *
 * A refused batch stores nothing. It is bisected until the refused row is sent alone, so that the
 * rows before it and those of other writers are stored.
 */
export class Batcher {
  #session;
  #path;
  #seen;
  /** @type {QueuedRow[]} */
  #queue = [];
  #due = Infinity; // when the queue is sent, as performance.now()
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  /** @type {{ rows: QueuedRow[], request: AbortController } | undefined} being sent */
  #batch;
  #suspects = 0; // a refused row is among this many at the start of the queue
  // The key outlasts a refusal, so that a delayed attempt of the refused batch cannot be applied in
  // addition to its parts.
  #key = randomKey();

  /**
   * @param {Session} session
   * @param {string} path
   * @param {Frontier} seen
   */
  constructor(session, path, seen) {
    this.#session = session;
    this.#path = `${path}?mode=insert`;
    this.#seen = seen;
  }

  /**
   * @param {Progress} writer
   * @param {string} text
   * @param {number} linger
   */
  add(writer, text, linger) {
    writer.appended++;
    writer.buffered += text.length;
    this.hurry(this.#queue.push({ writer, text }) < most.rows ? linger : 0);
  }

  /** Has the queue sent within so many ms. */
  hurry(within = 0) {
    const due = performance.now() + within;
    if (due >= this.#due) return;
    this.#due = due;
    this.#schedule();
  }

  /**
   * Ends a writer and discards its queued rows, unless it has ended already. It reports whether the
   * error is still unnoticed.
   * @param {Progress} writer
   * @param {unknown} cause
   */
  stop(writer, cause) {
    if (writer.error) return false;
    writer.error = new WriterError(writer.stored, writer.sent, cause);
    this.#queue = this.#queue.filter((row) => row.writer !== writer);
    this.#schedule();
    if (this.#batch?.rows.every((row) => row.writer.error)) this.#batch.request.abort(cause);
    return !writer.notify();
  }

  /** The timer also keeps Node running until the rows are sent. */
  #schedule() {
    clearTimeout(this.#timer);
    if (this.#queue.length === 0) this.#due = Infinity;
    if (this.#queue.length === 0 || this.#batch) return;
    const left = this.#due - performance.now();
    if (left > 0) this.#timer = setTimeout(() => void this.#send(), Math.min(left, 2 ** 31 - 1));
    else queueMicrotask(() => void this.#send());
  }

  async #send() {
    if (this.#batch || this.#queue.length === 0) return;
    clearTimeout(this.#timer);
    const { rows, request } = (this.#batch = { rows: this.#take(), request: new AbortController() });
    const delivered = { count: 0 };
    try {
      const body = `[${rows.map((row) => row.text).join()}]`;
      const reply = await this.#session.send({ path: this.#path, body, key: this.#key, delivered }, request.signal);
      if (typeof reply?.position !== 'string') throw new SyntaxError('the reply has no position');
      this.#seen.add(reply.position);
      this.#accept(rows, reply.position);
    } catch (error) {
      if (error instanceof KalamError && error.code === 'already_applied') this.#accept(rows, '');
      else if (!request.signal.aborted && isConclusive(error)) this.#refuse(rows, error);
      else this.#giveUp(rows, error, delivered.count > 0, !request.signal.aborted && mayPass(error));
    }
    this.#batch = undefined;
    this.#schedule();
  }

  /** Removes the next batch from the queue. */
  #take() {
    const limit = Math.ceil(this.#suspects / 2) || most.rows;
    let count = 0;
    let characters = 0;
    for (const { writer, text } of this.#queue) {
      characters += text.length + 1;
      if (count === limit || (count > 0 && characters > most.characters)) break;
      writer.sent++;
      count++;
    }
    if (count === this.#queue.length) this.#due = Infinity;
    return this.#queue.splice(0, count);
  }

  /**
   * @param {QueuedRow[]} rows
   * @param {string} position
   */
  #accept(rows, position) {
    this.#key = randomKey();
    this.#suspects = Math.max(this.#suspects - rows.length, 0);
    for (const { writer, text } of rows) {
      writer.sent--;
      writer.stored++;
      writer.buffered -= text.length;
      writer.position = position || writer.position;
    }
    for (const { writer } of rows) writer.notify();
  }

  /**
   * Returns a refused batch to the queue, or stops the writer of its only row.
   * @param {QueuedRow[]} rows
   * @param {unknown} error
   */
  #refuse(rows, error) {
    for (const { writer } of rows) writer.sent--;
    // After a single row, the next is also sent alone, because a missing table refuses them all.
    this.#suspects = rows.length;
    if (rows.length === 1) return this.#fail(rows, error);
    this.#queue.unshift(...rows.filter((row) => !row.writer.error));
    this.hurry();
  }

  /**
   * Stops the writers of a batch without a conclusive answer.
   * @param {QueuedRow[]} rows
   * @param {unknown} error
   * @param {boolean} delivered an attempt may have stored the rows
   * @param {boolean} expired patience has ended, also for the queued rows
   */
  #giveUp(rows, error, delivered, expired) {
    this.#key = randomKey();
    this.#suspects = 0;
    // A mismatch means that a refused batch was applied after all.
    const later = error instanceof KalamError && error.code === 'idempotency_mismatch' ? this.#queue : [];
    for (const { writer } of later) writer.sent++;
    if (!delivered) for (const { writer } of rows) writer.sent--;
    this.#fail([...rows, ...(expired ? this.#queue : later)], error);
  }

  /**
   * @param {QueuedRow[]} rows
   * @param {unknown} error
   */
  #fail(rows, error) {
    for (const { writer } of rows) if (this.stop(writer, error)) console.warn(`kalam-link: ${writer.error?.message}`);
  }
}

/**
 * Reports whether an error proves that no attempt has stored the batch.
 * @param {unknown} error
 */
function isConclusive(error) {
  if (!(error instanceof KalamError) || mayPass(error)) return false;
  if (error.code === 'http_status') return error.status === 413;
  return error.status >= 400 && error.status < 500 && !['idempotency_mismatch', 'unauthorized'].includes(error.code);
}
