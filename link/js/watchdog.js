/**
 * After so many ms without data a connection is considered dead: twice the longest pause between
 * two messages of the server.
 */
const silence = 30_000;

/** Calls a function if it is not stopped in time. */
export class Watchdog {
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /** @param {() => void} bark */
  constructor(bark) {
    this.bark = bark;
  }

  start() {
    this.stop();
    this.#timer = setTimeout(this.bark, silence);
  }

  stop() {
    clearTimeout(this.#timer);
  }
}
