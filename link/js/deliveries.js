/**
 * The progress of a write request.
 * @typedef {object} Delivery
 * @property {boolean} sent false while it waits for earlier writes
 * @property {boolean} uploading it is unanswered, and large enough to take seconds on a slow link
 */

/** Finds the request behind the promise of a write. */
export class Deliveries {
  /** @type {Delivery[]} of the writes that the running code has started */
  #recent = [];
  /** @type {WeakMap<object, Delivery>} */
  #byPromise = new WeakMap();

  /** @param {string} [body] */
  begin(body = '') {
    const delivery = { sent: false, uploading: body.length > 64 << 10 };
    if (this.#recent.push(delivery) === 1) queueMicrotask(() => (this.#recent = []));
    return delivery;
  }

  /**
   * Calls a method of the client, and associates its promise with the write that it has started.
   * @template {object} T
   * @param {() => T} call
   */
  track(call) {
    const count = this.#recent.length;
    const promise = call();
    const delivery = this.#recent[count];
    if (delivery) this.#byPromise.set(promise, delivery);
    return promise;
  }

  /**
   * Returns the first request of a promise. A promise that the application has derived can stand
   * for any write that has just started, so it gets the earliest one.
   * @param {object} promise
   */
  of(promise) {
    return this.#byPromise.get(promise) ?? this.#recent[0];
  }
}
