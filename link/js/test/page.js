// Runs the tests of the client in a browser. After a failure or a timeout, test/linktest shows what
// the page has written to its console.

import { tests as auth } from './auth.js';
import { tests as eventSource } from './eventsource.js';
import { online, tests as faults } from './faults.js';
import { tests as live } from './live.js';
import { tests as suite } from './suite.js';
import { tests as writer } from './writer.js';

/** @import { World } from './suite.js' */

/**
 * Returns a line for each test. It rejects at the first failure, because the connections that a
 * failed test leaves open can block the others.
 * @param {World} world
 */
export async function run(world) {
  const unfinished = new Set();
  setInterval(() => console.log(`unfinished: ${[...unfinished].join('; ')}`), 20_000);
  /** @param {[string, (world: World) => Promise<void>]} entry */
  const attempt = async ([name, test]) => {
    const began = performance.now();
    unfinished.add(name);
    await test(world).catch((error) => Promise.reject(new Error(`${name}: ${error?.stack ?? error}`)));
    unfinished.delete(name);
    return `passed: ${name}, ${Math.round(performance.now() - began)} ms`;
  };
  const concurrent = Object.entries({ ...suite, ...eventSource, ...live, ...auth, ...faults, ...writer });
  return [await attempt(['online', online]), ...await Promise.all(concurrent.map(attempt))].join('\n');
}
