// Tests of writers.

import { Client, WriterError } from '../index.js';
import { gateway } from './faults.js';
import { eager, equal, failure, newTable } from './suite.js';

/** @import { World } from './suite.js' */
/** @import { Writer } from '../index.js' */

const tokens = "(stream TEXT, version BIGINT, n INT CHECK (n >= 0), PRIMARY KEY (stream, version)) WITH (type = 'events')";
const never = { linger: 3_600_000 };
const quiet = { ...eager, onRetry() {} };

/** @param {number} length */
const upTo = (length) => Array.from({ length }, (_, n) => n);

/**
 * @param {Writer} writer
 * @param {number[]} numbers
 */
function append(writer, numbers) {
  for (const n of numbers) void writer.append({ n });
  return writer;
}

/** @param {Promise<unknown>} promise */
async function stop(promise) {
  const error = await failure(promise);
  if (!(error instanceof WriterError)) throw error;
  return [error.stored, error.uncertain, /** @type {any} */ (error.cause).code ?? error.cause];
}

/** @typedef {(n: number, send: () => Promise<Response>) => Promise<Response>} Around */

/**
 * Returns a client with a new table. sizes has the number of rows in each insert.
 * @param {string} server
 * @param {Around} [around] handles the n-th insert, from 0
 */
async function tapped(server, around = (_, send) => send(), definition = tokens) {
  /** @type {number[]} */
  const sizes = [];
  /** @type {typeof fetch} */
  const tap = (url, init) => {
    if (!String(url).includes('/v1/tables/')) return fetch(url, init);
    return around(sizes.push(JSON.parse(String(init?.body)).length) - 1, () => fetch(url, { ...init, signal: null }));
  };
  const client = new Client(server, { ...quiet, fetch: tap });
  const name = await newTable(client, definition);
  const events = client.eventTable(name);
  const stored = async (stream = 's') => (await events.read(stream)).map((row) => row.n);
  return { client, name, events, sizes, stored };
}

/** Makes the first insert wait for release. */
function hold() {
  let arrive = () => {};
  let release = () => {};
  const arrived = new Promise((resolve) => (arrive = () => resolve(undefined)));
  const released = new Promise((resolve) => (release = () => resolve(undefined)));
  /** @type {Around} */
  const around = async (n, send) => {
    arrive();
    if (n === 0) await released;
    return send();
  };
  return { around, arrived, release };
}

/** @type {Record<string, (world: World) => Promise<void>>} */
export const tests = {
  async 'a writer copies its rows and sends them together, to each type of table'({ shared }) {
    for (const definition of ['(n INT PRIMARY KEY)', "(n INT PRIMARY KEY) WITH (type = 'user')", "(n INT) WITH (type = 'stream')"]) {
      const { client, name, sizes } = await tapped(shared, undefined, definition);
      const writer = client.table(name).writer(never);
      for (const row = { n: 0 }; row.n < 50; row.n++) await writer.append(row);
      await writer.close();
      const { rows } = await client.query(`SELECT n FROM ${name} ORDER BY n`, { atLeast: writer.position });
      equal([sizes, writer.stored, writer.position !== '', rows.map((row) => row.n)], [[50], 50, true, upTo(50)], definition);
      writer.abort();
      await writer.close();
      equal((await failure((async () => writer.append({ n: 50 }))())).message, 'the writer is closed', 'a later append');
    }
  },

  async 'writers share requests'({ shared }) {
    const { around, arrived, release } = hold();
    const { events, sizes, stored } = await tapped(shared, around);
    const first = append(events.writer('first'), [0]);
    await arrived;
    const writers = upTo(200).map((stream) => append(events.writer(stream), upTo(7)));
    release();
    await Promise.all([first, ...writers].map((writer) => writer.close()));
    equal(sizes, [1, 1000, 400], 'the inserts');
    equal(await stored('142'), upTo(7), 'the stream that is in both batches');
  },

  async 'a batch of large rows stays atomic'({ shared }) {
    const { client, name, sizes } = await tapped(shared, undefined, "(text TEXT) WITH (type = 'stream')");
    const writer = client.table(name).writer();
    for (const size of [100, 100, 100, 1500, 1]) void writer.append({ text: 'x'.repeat(size << 10) });
    await writer.close();
    equal([sizes, writer.stored], [[2, 1, 1, 1], 5], 'the inserts');
  },

  async 'a refused row stops only its writer'({ shared }) {
    for (const bad of [0, 3, 6]) {
      const { events, sizes, stored } = await tapped(shared);
      const [writer, other] = [events.writer('s', never), events.writer('other', never)];
      for (const n of upTo(7)) {
        append(other, [n]);
        append(writer, [n === bad ? -1 : n]);
      }
      for (const call of [() => writer.flush(), () => writer.append({ n: 8 }), () => append(writer, [9]).close()]) {
        equal(await stop(call()), [bad, 0, 'check_violation'], 'the error');
      }
      await other.close();
      equal([await stored(), await stored('other'), sizes.length <= 8], [upTo(bad), upTo(7), true], `the streams after inserts of ${sizes}`);
    }
  },

  async 'an expected version excludes other writers'({ shared }) {
    const { events, stored } = await tapped(shared);
    const writer = events.writer('s', { ...never, expectedVersion: 0n });
    await writer.append({ n: 0, Stream: 'ignored', version: 9 });
    await append(writer, [1]).flush();
    await events.append('s', { n: 100 });
    equal(await stop(append(writer, [2, 3]).close()), [2, 0, 'version_conflict'], 'the error'); // 3 has the next version
    equal(await stored(), [0, 1, 100], 'the stream');
  },

  async 'invalid input does not stop a writer'({ shared }) {
    const { client, name, events, stored } = await tapped(shared);
    const writer = events.writer('s', { expectedVersion: 0 });
    /** @type {[any[], any[]]} */
    const [options, rows] = [[{ linger: -1 }, { bufferSize: 0 }, { expectedVersion: 0 }], [undefined, null, [{ n: 1 }], { n: new Map() }]];
    for (const call of [...options.map((o) => () => client.table(name).writer(o)), ...rows.map((row) => () => writer.append(row))]) {
      equal((await failure(Promise.resolve().then(() => void call()))).name, 'TypeError', 'the error');
    }
    await append(writer, [1]).close();
    equal(await stored(), [1], 'the stream');
  },

  async 'append waits while the buffer is full'({ shared }) {
    const { around, arrived, release } = hold();
    const { events, sizes, stored } = await tapped(shared, around);
    const writer = events.writer('s', { ...never, bufferSize: 2 * '{"n":0,"stream":"s"}'.length });
    let n = 0;
    const appending = (async () => {
      for (; n < 5; n++) await writer.append({ n });
      await writer.close();
    })();
    await arrived; // a full buffer does not linger
    equal(n, 1, 'the row that waits');
    release();
    await appending;
    equal([sizes, await stored()], [[2, 2, 1], upTo(5)], 'the inserts and the stream');
  },

  async 'an abort or a change of user discards the unsent rows'({ shared }) {
    for (const cause of ['aborted', 'signal', 'user_changed']) {
      const { around, arrived } = hold();
      const { client, events, stored } = await tapped(shared, around);
      const controller = new AbortController();
      const writer = append(events.writer('s', { signal: controller.signal }), [0]);
      await arrived;
      const flushed = append(writer, [1, 2]).flush();
      if (cause === 'aborted') writer.abort();
      else if (cause === 'signal') controller.abort(cause);
      else client.setToken(null);
      equal(await stop(flushed), [0, 1, cause], 'the error');
      await append(events.writer('s'), [7]).close();
      equal(await stored(), [7], 'the stream');
    }
  },

  async 'the retries of a writer store each row once'({ shared }) {
    const { events, stored } = await tapped(shared, async (n, send) => {
      if (n % 3 === 0) return new Response('{"error":{"code":"overloaded","retry_after":0.001}}', { status: 503 });
      const response = await send();
      if (n % 3 === 2) return response;
      await response.text();
      throw new TypeError('the response is lost');
    });
    equal(await stop(append(events.writer('s'), [0, 1, 2, -1, 4]).close()), [3, 0, 'check_violation'], 'the error');
    equal(await stored(), [0, 1, 2], 'the stream');
  },

  async 'an outage leaves the last batch uncertain'({ rig, shared }) {
    const name = await newTable(new Client(shared, eager), tokens);
    const writer = new Client(await gateway(rig, 'writer', 'up'), { ...quiet, patience: 0 }).eventTable(name).writer('s');
    await append(writer, [0]).flush();
    await gateway(rig, 'writer', 'down');
    equal((await stop(append(writer, [1, 2]).close())).slice(0, 2), [1, 2], 'the counts');
  },

  async 'an outage stops all waiting writers'({ shared }) {
    const { around, arrived, release } = hold();
    let requests = 0;
    const lost = () => around(requests++, () => Promise.reject(new TypeError('the response is lost')));
    const events = new Client(shared, { ...quiet, patience: 0, fetch: lost }).eventTable('t');
    const first = append(events.writer('s'), [0]);
    await arrived;
    const errors = Promise.all([first, append(events.writer('t'), [0])].map((writer) => stop(writer.close())));
    release();
    equal([(await errors).map((error) => error[1]), requests], [[1, 0], 1], 'the uncertain rows and the requests');
  },

  async 'rows without a token are not uncertain'({ shared }) {
    const refuse = async () => new Response('', { status: 401 });
    for (const left of [[], ['expired']]) {
      const token = () => left.pop() ?? Promise.reject(new Error('no token'));
      const writer = new Client(shared, { ...quiet, patience: 0, token, fetch: refuse }).eventTable('t').writer('s');
      equal((await stop(append(writer, [0]).close())).join(), '0,0,Error: no token', 'the error');
    }
  },

  async 'a late attempt of a refused batch is not duplicated'({ shared }) {
    /** @type {(() => Promise<Response>)[]} */
    const attempts = [];
    const { client, name, events, stored } = await tapped(shared, async (n, send) => {
      attempts.push(send);
      if (n === 0) throw new TypeError('the request is delayed');
      if (n === 2) {
        await client.exec(`DELETE FROM ${name} WHERE stream = 'obstacle'`);
        await (await attempts[0]?.())?.text();
      }
      return send();
    }, tokens.replace('CHECK (n >= 0)', 'UNIQUE'));
    await client.exec(`INSERT INTO ${name} (stream, n) VALUES ('obstacle', 1)`);
    const first = events.writer('s');
    void first.append({});
    const errors = await Promise.all([first, append(events.writer('t'), [1])].map((writer) => stop(writer.close())));
    equal(errors, [[0, 1, 'idempotency_mismatch'], [0, 1, 'idempotency_mismatch']], 'the errors');
    equal(await stored(), [null], 'the stream');
  },

  async 'only the first refusal for a missing table is bisected'({ shared }) {
    const { client, sizes } = await tapped(shared);
    const writers = upTo(4).map((stream) => append(client.eventTable('missing').writer(stream), [0, 1]));
    for (const writer of writers) equal(await stop(writer.close()), [0, 0, 'unknown_table'], 'the error');
    equal(sizes, [8, 4, 2, 1, 1, 1, 1], 'the inserts');
  },

  async 'a batch that may be stored is not sent in parts'({ shared }) {
    /** @type {[number, string, string][]} */
    const replies = [
      [401, '{"error":{"code":"unauthorized"}}', 'unauthorized'],
      [500, '{"error":{"code":"internal"}}', 'internal'],
      [403, 'blocked by a proxy', 'http_status'],
      [200, '{}', 'SyntaxError: the reply has no position'],
    ];
    for (const [status, body, cause] of replies) {
      const { events, sizes } = await tapped(shared, async () => new Response(body, { status }));
      const error = await stop(append(events.writer('s'), [0, 1]).close());
      equal([error.join(), sizes], [`0,${status === 401 ? 0 : 2},${cause}`, [2]], 'the error and the inserts');
    }
  },

  async 'a batch that is too large for a proxy is split'({ shared }) {
    /** @type {Around} */
    const limit = async (n, send) => (Number(sizes[n]) > 2 ? new Response('', { status: 413 }) : send());
    const { events, sizes, stored } = await tapped(shared, limit);
    await append(events.writer('s'), upTo(7)).close();
    equal(await stored(), upTo(7), 'the stream');
  },

  async 'a retry after a rename counts as stored'({ shared }) {
    const { client, name, events, sizes } = await tapped(shared, async (n, send) => {
      const response = await send();
      if (n > 0) return response;
      await response.text();
      await client.exec(`ALTER TABLE ${name} RENAME TO ${name.split('.')[1]}_old`);
      throw new TypeError('the response is lost');
    });
    const writer = append(events.writer('s'), [0, 1]);
    await writer.close();
    equal([writer.stored, sizes, (await client.query(`FROM ${name}_old`)).rowCount], [2, [2, 2], 2], 'the counts');
  },

  async 'each stream is the prefix that its writer reports'({ shared }) {
    let state = 20_261_123;
    const random = (/** @type {number} */ n) => (state = (state * 48_271) % (2 ** 31 - 1)) % n;
    const { events, stored } = await tapped(shared, async (_, send) => {
      const fault = random(6);
      if (fault > 1) return send();
      if (fault === 1) await (await send()).text();
      throw new TypeError('a message is lost');
    });
    const streams = upTo(20).map((n) => ({ writer: events.writer(n, { bufferSize: 150 }), given: /** @type {number[]} */ ([]) }));
    for (let step = 0; step < 600; step++) {
      const { writer, given } = /** @type {(typeof streams)[0]} */ (streams[random(streams.length)]);
      const action = random(100);
      given.push(action < 3 ? -1 : given.length);
      if (action === 0) writer.abort();
      else await writer.append({ n: given.at(-1) }).catch(() => {}); // close has the same error
    }
    for (const [n, { writer, given }] of streams.entries()) {
      const bad = given.indexOf(-1);
      const what = `stream ${n}`;
      const [least, uncertain, cause] = bad < 0 ? await writer.close().then(() => [given.length, 0]) : await stop(writer.close());
      if (bad >= 0 && cause !== 'aborted') equal([least, uncertain, cause], [bad, 0, 'check_violation'], what);
      const got = await stored(String(n));
      equal([got, got.length >= least, got.length <= least + uncertain], [given.slice(0, got.length), true, true], what);
    }
  },

  async 'writers outlast crashes and cut connections'({ rig }) {
    /** @param {string} what */
    const steer = async (what) => (await fetch(`${rig}/servers/jswriter/${what}`, { method: 'POST' })).text();
    const client = new Client(await steer('start'), quiet);
    const events = client.eventTable(await newTable(client, tokens));
    await steer('cut?bytes=20000&seed=1');
    const writers = upTo(5).map((stream) => events.writer(stream, { linger: 0, bufferSize: 200 }));
    for (const n of upTo(200)) {
      for (const writer of writers) await writer.append({ n });
      if (n % 100 === 50) await steer('kill').then(() => steer('start'));
    }
    await Promise.all(writers.map((writer) => writer.close()));
    for (const stream of upTo(5)) equal((await events.read(stream)).map((row) => row.n), upTo(200), `stream ${stream}`);
    await steer('kill');
  },
};
