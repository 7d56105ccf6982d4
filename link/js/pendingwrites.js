import { covers } from './position.js';

/** @import { Delivery } from './deliveries.js' */
/** @import { Column, Row } from './index.js' */
/** @import { LiveSet } from './liveset.js' */
/** @import { Frontier } from './position.js' */
/** @import { RowList } from './rowlist.js' */

/**
 * An optimistic write.
 * @typedef {object} Write
 * @property {number} number counts the writes in call order
 * @property {object} response
 * @property {Delivery} [delivery] of its first request, if that is known
 * @property {string} [position] is set when the write is acknowledged; empty if the response has none
 * @property {string[]} [parts] the positions of its requests, if they are known
 * @property {ReturnType<typeof setTimeout>} [timer]
 */

/**
 * The rows of all live results at one position.
 * @typedef {object} State
 * @property {string} position
 * @property {Write[]} includes writes that were acknowledged before the state was requested
 * @property {Set<Write>} [excludes] writes that had not reached the server when the state arrived
 * @property {Map<RowList, { rows: readonly Row[], columns: readonly Column[] }>} results
 */

/** @type {WeakMap<object, Promise<object>>} the results of writes whose promises yield another value */
export const writeResults = new WeakMap();

/** A write that changes no result causes no event. After this many ms, a new state is requested. */
const confirmWithin = 1000;

/** Writes that delay all states for this many ms are withdrawn. */
const longestDelay = 5000;

/**
 * Decides when a state is shown, and which optimistic writes it replaces. A state can arrive before
 * the response to a write that it includes. It then waits, or the write would appear twice.
 */
export class PendingWrites {
  #set;
  #seen;
  #count = 0;
  /** @type {Set<Write>} neither confirmed nor rolled back */
  #pending = new Set();
  /** @type {Map<number, State>} the latest waiting state, by the number of writes that began before it */
  #waiting = new Map();
  #shown = ''; // the position of the rows
  /** @type {ReturnType<typeof setTimeout> | undefined} runs while writes delay all states */
  #delay;

  /**
   * @param {LiveSet} set
   * @param {Frontier} seen
   */
  constructor(set, seen) {
    this.#set = set;
    this.#seen = seen;
  }

  /**
   * @param {PromiseLike<any>} response
   * @param {Delivery} [delivery]
   */
  add(response, delivery) {
    const shared = [...this.#pending].find((other) => other.response === response);
    if (shared) return shared; // its results are confirmed or rolled back together
    /** @type {Write} */
    const write = { number: ++this.#count, response, delivery };
    this.#pending.add(write);
    (writeResults.get(response) ?? response).then((reply) => {
      if (!this.has(write)) return;
      const positions = positionsOf(reply);
      for (const position of positions) this.#seen.add(position);
      write.parts = positions;
      write.position = String(positions.length > 1 ? this.#seen : (positions[0] ?? ''));
      write.timer = setTimeout(() => this.#requestState(), write.position ? confirmWithin : 0);
      if (write.position && covers(this.#shown, write.position)) this.#end(write);
      this.#show();
    }, () => {
      this.#end(write);
      this.#show();
    });
    return write;
  }

  /** @param {Write} write */
  has(write) {
    return this.#pending.has(write);
  }

  acknowledged() {
    return [...this.#pending].filter((write) => write.position !== undefined);
  }

  /** @param {State} state */
  offer(state) {
    const excludes = new Set([...this.#pending].filter(({ delivery, position }) => delivery?.sent === false && position === undefined));
    this.#waiting.set(this.#count, { ...state, excludes });
    this.#show();
  }

  /**
   * Prevents waiting states from reporting these lists as connected.
   * @param {Set<RowList>} lists
   */
  withdraw(lists) {
    for (const [count, { results }] of this.#waiting) {
      for (const list of lists) results.delete(list);
      if (results.size === 0) this.#waiting.delete(count);
    }
  }

  clear() {
    for (const write of this.#pending) this.#end(write);
    this.#waiting.clear();
    this.#shown = '';
    this.#endDelay();
  }

  #endDelay() {
    clearTimeout(this.#delay);
    this.#delay = undefined;
  }

  #requestState() {
    for (const write of this.acknowledged()) clearTimeout(write.timer);
    this.#set.restart();
  }

  /**
   * Withdraws the writes that delay the latest state. A large write remains: fetch does not report
   * its progress, but a slow upload is much more likely than a slow response.
   */
  #unblock() {
    for (const waiting of [...this.#waiting].slice(-1)) {
      for (const write of this.#pending) {
        if (write.delivery?.uploading) waiting[1].excludes?.add(write);
        if (delays(write, waiting)) this.#end(write);
      }
    }
    this.#show();
  }

  /** @param {Write} write */
  #end(write) {
    clearTimeout(write.timer);
    this.#pending.delete(write);
  }

  /** Shows the latest state for which it is known which writes it includes. */
  #show() {
    const writes = [...this.#pending];
    const known = [...this.#waiting].filter((waiting) => !writes.some((write) => delays(write, waiting)));
    const [last = -1, state] = known.at(-1) ?? [];
    for (const count of this.#waiting.keys()) if (count <= last) this.#waiting.delete(count);
    if (state || this.#waiting.size === 0) this.#endDelay();
    if (this.#waiting.size > 0) this.#delay ??= setTimeout(() => this.#unblock(), longestDelay);
    if (!state) return this.#set.update();
    this.#shown = state.position;
    for (const write of writes) if (includes(state, write)) this.#end(write);
    this.#set.update((result) => result.accept(state.results));
  }
}

/**
 * @param {State} state
 * @param {Write} write
 */
function includes(state, write) {
  return state.includes.includes(write) || (!!write.parts?.length && write.parts.every((part) => covers(state.position, part)));
}

/**
 * @param {Write} write
 * @param {[number, State]} waiting
 */
function delays(write, [count, state]) {
  const precedes = write.parts?.length && !write.parts.some((part) => covers(state.position, part));
  return write.number <= count && !state.excludes?.has(write) && !precedes && !includes(state, write);
}

/**
 * Returns the distinct positions of a client's results, or none if the reply has other values.
 * @param {any} reply
 * @returns {string[]}
 */
function positionsOf(reply) {
  const results = [reply].flat(2);
  const known = results.every((result) => typeof result?.position === 'string' && 'rowCount' in result);
  return known ? [...new Set(results.map((result) => result.position))] : [];
}
