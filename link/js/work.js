import { KalamError, mayPass } from './error.js';
import { quoteTable } from './eventtable.js';
import { Lease } from './lease.js';
import { checkOptions } from './options.js';
import { pause, wait } from './retry.js';

/** @import { Client } from './client.js' */
/** @import { Handler, WorkOptions } from './index.js' */

/**
 * @param {Client} client
 * @param {string} name
 * @param {Handler<any>} handle
 * @param {WorkOptions} options
 */
export async function work(client, name, handle, options) {
  checkOptions('work', options, ['signal', 'retryDelay', 'onError']);
  const { signal, retryDelay = 1000, onError = (error) => console.warn(`kalam: worker of ${name}:`, error) } = options;
  if (typeof handle !== 'function') throw new TypeError('the handler of a worker must be a function');
  const { session } = client;
  const queue = quoteTable(name);

  /** @param {any} job */
  const process = async (job) => {
    const lease = new Lease(client, session, queue, job);
    const delay = retryDelay * 2 ** Math.min(job._attempts - 1, 10);
    let effect;
    try {
      effect = (await lease.during(() => handle(job), onError)) ?? { sql: '' };
      if (typeof effect.sql !== 'string') throw new TypeError('a handler returns { sql, params } or nothing');
      await lease.acknowledge(effect);
    } catch (error) {
      const cannotAcknowledge = effect && error instanceof KalamError && error.code === 'forbidden' && error.statement === 2;
      if (cannotAcknowledge) throw error;
      onError(error);
      await lease.postpone(delay, error);
    }
  };

  for (let failures = 0; !signal?.aborted;) {
    try {
      if (session.ended) throw session.ended;
      // An aborted TAKE could still use up an attempt of a job, so it waits only briefly instead.
      const [taken] = await client.exec(`TAKE 1 FROM ${queue} WAIT '2 seconds'`);
      if (taken?.rows[0]) await process(taken.rows[0]);
      failures = 0;
    } catch (error) {
      if (!mayPass(error) && !(error instanceof KalamError && error.status >= 500)) throw error;
      onError(error);
      await wait(pause(client.settings.backoff, failures++, error), signal).catch(() => {}); // the loop checks the signal
    }
  }
}
