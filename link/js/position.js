import { KalamError } from './error.js';

/** The latest position that a client has seen, for each Raft group. */
export class Frontier {
  /** @type {Map<string, bigint>} */
  #groups = new Map();

  /**
   * Adds a position: "group:index" for each group, joined by commas. A place within an entry, after
   * a point, is ignored, because the whole entry is at least as far.
   * @param {string} position
   */
  add(position) {
    for (const [, group = '', text = ''] of position.matchAll(/(\d+):(\d+)/g)) {
      const index = BigInt(text);
      if (index > (this.#groups.get(group) ?? 0n)) this.#groups.set(group, index);
    }
  }

  /**
   * Forgets the position if error says that the server does not have it. Its writes are lost, and
   * every later read would fail too.
   * @param {unknown} error
   */
  forgetIfLost(error) {
    if (error instanceof KalamError && error.code === 'invalid_position' && error.message.includes(`position ${this} `)) this.#groups.clear();
  }

  /** Returns the position that covers all that were added, or an empty string. */
  toString() {
    const groups = [...this.#groups].sort(([a], [b]) => Number(a) - Number(b));
    return groups.map(([group, index]) => `${group}:${index}`).join(',');
  }
}

/**
 * Reports whether a position includes another.
 * @param {string} position
 * @param {string} other
 */
export function covers(position, other) {
  const both = new Frontier();
  both.add(position);
  const before = both.toString();
  both.add(other);
  return both.toString() === before;
}
