import { KalamError } from './error.js';
import { encode, stringify, typed } from './json.js';
import { randomKey } from './key.js';
import { reconnecting } from './reconnect.js';
import { checkStatement } from './sendable.js';

/** @import { Client } from './client.js' */
/** @import { Frame } from './frames.js' */
/** @import { Event, RequestOptions, Row, SubscribeOptions } from './index.js' */

const changes = new Set(['insert', 'update', 'delete']);

/**
 * A position of no query, which the server answers with a reset and the current rows. Without a
 * position a query with a name would resume at the stored one, and get no rows.
 */
const voidPosition = '0.0.100000000000000000';

/** A live query that resumes after a lost connection. */
export class Subscription {
  #client;
  #session; // to which the position and the delivered rows belong
  #owner; // the session of the last "ready", or of the constructor before the first
  #options;
  #request;
  #loops = 0;
  #ending = new AbortController();
  #position;
  /** @type {readonly string[]} */
  #warnings = [];
  #started = false; // initial rows have come, but not "ready"
  #ready = false; // "ready" has come
  #fresh = false; // after a reset: resume with new initial rows
  /** @type {Event[]} */
  #due = []; // events that belong together and are not all delivered

  /**
   * @param {Client} client
   * @param {string} sql
   * @param {SubscribeOptions} options
   */
  constructor(client, sql, options) {
    this.#client = client;
    this.#session = client.session;
    this.#owner = client.session;
    this.#options = options;
    this.#request = {
      sql, params: Array.isArray(options.params) ? [...options.params] : options.params,
      namespace: options.namespace ?? client.settings.namespace, dialect: options.dialect, last_rows: options.lastRows, at_least: client.atLeast(options),
      coalesce: options.coalesce ? 'key' : undefined, name: options.name, ack: options.name && 'client', replace: options.replace,
    };
    this.#position = options.from ?? '';
  }

  get position() {
    return this.#position;
  }

  get warnings() {
    return this.#warnings;
  }

  close() {
    this.#ending.abort(new Error('the subscription is closed'));
  }

  /**
   * @param {string} position
   * @param {RequestOptions} [options]
   */
  async acknowledge(position, options = {}) {
    const session = this.#owner;
    if (session.ended) throw session.ended;
    if (this.#fresh) return; // the position is from before the reset
    const name = encodeURIComponent(this.#options.name ?? '').replaceAll('%3A', ':'); // older servers do not decode it
    const path = `/v1/subscriptions/${name}/ack`;
    await session.send({ path, body: stringify({ position }), key: randomKey() }, options.signal);
  }

  /** @returns {AsyncGenerator<Event, void, void>} */
  async *[Symbol.asyncIterator]() {
    const loop = ++this.#loops;
    for await (const event of this.#allEvents()) {
      yield event;
      if (loop !== this.#loops) throw new TypeError('a later loop has read from this subscription');
    }
  }

  async *#allEvents() {
    checkStatement(this.#request.sql);
    if (/^\.\.?$/.test(this.#options.name ?? '')) throw new TypeError('a live query cannot be named "." or "..": fetch removes these from a path');
    encode(this.#request); // refuses bad parameters here, where no error is retried
    const signal = AbortSignal.any([this.#ending.signal, ...(this.#options.signal ? [this.#options.signal] : [])]);
    try {
      while (!signal.aborted) {
        if (this.#session.ended) yield* this.#changeUser();
        const session = this.#session;
        const call = session.begin(signal);
        try {
          yield* this.#deliver();
          yield* reconnecting(session, call.signal, () => this.#connection(call.signal));
        } catch (error) {
          if (!session.ended) throw error;
        } finally {
          call.release();
        }
      }
    } catch (error) {
      this.#client.seen.forgetIfLost(error);
      if (!signal.aborted) throw error;
    }
    if (!this.#ending.signal.aborted) signal.throwIfAborted();
  }

  /**
   * Moves on to the client's current session. The former user's rows are void even if the server
   * refuses the query for the next one, and even if none was delivered: the program may have some.
   * @returns {Generator<Event, void, void>}
   */
  *#changeUser() {
    this.#session = this.#client.session;
    this.#due = [];
    this.#warnings = [];
    yield this.#reset('the user has changed');
  }

  /**
   * Returns the events of one connection.
   * @param {AbortSignal} signal
   * @returns {AsyncGenerator<Event, void, void>}
   */
  async *#connection(signal) {
    const from = this.#fresh && this.#options.name ? voidPosition : this.#position || undefined;
    const body = stringify({ ...this.#request, from, snapshot: this.#fresh ? undefined : this.#options.snapshot });
    /** @type {(row: Row) => Row} */
    let type = (row) => row;
    let id = ''; // under which the server knows the live query
    /** @type {Promise<string> | undefined} */
    let token; // the last one that the server got, if the live query has a request of its own
    /** @type {Event[]} */
    let open = []; // changes of a result whose position has not come yet
    for await (const frame of await this.#session.lines.subscribe(body, signal)) {
      signal.throwIfAborted();
      if (frame.event === 'expiring') {
        token = this.#session.tokens?.renewStream(this.#session, id, token);
        continue;
      }
      if (frame.event === 'subscribed' || frame.event === 'warnings') this.#warnings = frame.data.warnings ?? [];
      if (frame.event === 'subscribed') {
        id = frame.data.id;
        token = this.#session.tokens?.last;
        type = typed(frame.data.columns, this.#client.settings.integers);
        if (this.#started) yield this.#reset('the connection was lost before all initial rows had come');
        continue;
      }
      const event = this.#eventOf(frame, type);
      if (!event) continue;
      if (event.type === 'reset') open = [];
      open.push(event);
      if (!frame.id && changes.has(event.type)) continue;
      this.#due = open;
      open = [];
      yield* this.#deliver();
    }
  }

  /**
   * Delivers the due events. With the last one the subscription moves on to its position. If the
   * loop is left before, the rest is delivered to the next one.
   * @returns {Generator<Event, void, void>}
   */
  *#deliver() {
    for (let event = this.#due.shift(); event && !this.#session.ended; event = this.#due.shift()) {
      if ('position' in event && this.#due.length === 0) this.#position = event.position;
      yield event;
    }
  }

  /**
   * Turns a frame into an event for the loop. It ignores those of a newer server that it does not
   * know.
   * @param {Frame} frame
   * @param {(row: Row) => Row} type
   * @returns {Event | undefined}
   */
  #eventOf({ event, id, data }, type) {
    const position = id || this.#position;
    switch (event) {
      case 'row':
        this.#started = true;
        return { type: event, ...originOf(data), row: type(data.row) };
      case 'insert':
      case 'delete':
        return { type: event, ...originOf(data), transition: data.transition, row: type(data.row), position };
      case 'update':
        return { type: event, ...originOf(data), old: type(data.old), new: type(data.new), position };
      case 'ready': {
        const before = this.#ready; // "ready" came before the connection was lost
        this.#position = position;
        this.#ready = true;
        this.#owner = this.#session;
        this.#started = this.#fresh = false;
        return before ? undefined : { type: event, position };
      }
      case 'progress':
        return { type: event, position };
      case 'reset':
        return this.#fresh && !this.#started ? undefined : this.#reset(data.reason); // one is enough
      case 'error':
        throw new KalamError(data.error, 0);
    }
    return undefined;
  }

  /**
   * Makes the subscription start over with initial rows, also after another lost connection.
   * @param {string} reason
   * @returns {Event}
   */
  #reset(reason) {
    this.#position = '';
    this.#started = this.#ready = false;
    this.#fresh = true;
    return { type: 'reset', reason };
  }
}

/** @param {any} data */
function originOf({ partition, offset, timestamp, index, old_index: oldIndex }) {
  if (partition !== undefined) return { partition, offset: BigInt(offset), timestamp };
  return index === undefined ? {} : { index, oldIndex };
}
