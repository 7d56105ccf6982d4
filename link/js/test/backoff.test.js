// Tests of the pauses between retries, in virtual time and without a server.

import assert from 'node:assert/strict';
import test from 'node:test';
import { Client, KalamError } from '../index.js';
import { pause } from '../retry.js';

const overloaded = { error: { code: 'overloaded', retry_after: 1 } };
const refusal = (body = overloaded, status = 503) => new Response(JSON.stringify(body), { status });
const frame = (event, data, id = '') => `event: ${event}\nid: ${id}\ndata: ${JSON.stringify(data)}\n\n`;
const subscribed = { id: 'q', query: 0, columns: [{ name: 'id', type: 'INTEGER' }] };

/** Replaces the clock for one test. Returns a function that lets so many ms pass. */
function virtualTime(t) {
  let now = 1;
  const timers = new Set();
  t.mock.method(performance, 'now', () => now);
  t.mock.method(globalThis, 'clearTimeout', (timer) => timers.delete(timer));
  t.mock.method(globalThis, 'setTimeout', (call, ms) => {
    const timer = { call, at: now + ms };
    timers.add(timer);
    return timer;
  });
  return async (ms) => {
    for (const end = now + ms; now < end;) {
      await new Promise(setImmediate);
      const next = [...timers].reduce((a, b) => (b.at < a.at ? b : a), { at: end, call() {} });
      timers.delete(next);
      now = next.at;
      next.call();
    }
  };
}

/** Returns a client of a server that answers as given, and the requests and pauses that it sees. */
function played(answer, options) {
  const [requests, pauses] = [[], []];
  let last;
  const fetch = async (url, init) => {
    if (last !== undefined) pauses.push(Math.round(performance.now() - last));
    last = performance.now();
    return answer(requests.push({ path: new URL(url).pathname, ...init }) - 1);
  };
  return { client: new Client('http://played', { fetch, onRetry() {}, ...options }), requests, pauses };
}

/** Returns a stream of events that ends after so many ms. */
function stream(begin, lasts, end) {
  const encoder = new TextEncoder();
  return new Response(new ReadableStream({
    start(controller) {
      controller.enqueue(encoder.encode(begin));
      setTimeout(() => {
        controller.enqueue(encoder.encode(end));
        controller.close();
      }, lasts);
    },
  }));
}

/** Checks that no pause is below least, and that the longest is near most. */
function assertRange(pauses, least, most) {
  assert.ok(Math.min(...pauses) >= least && Math.max(...pauses) >= 0.75 * most && Math.max(...pauses) <= most, `the pauses are ${pauses}`);
}

async function drain(client, signal) {
  for await (const event of client.subscribe('SELECT * FROM t', { signal })) assert.ok(event);
}

test('a pause spreads and grows from the time that the server asks for', () => {
  for (const [seconds, n, spread] of [[0, 0, 100], [0, 3, 800], [1, 0, 1000], [1, 2, 4000], [1, 2000, 10_000], [3600, 30, 10_000]]) {
    const error = new KalamError({ code: 'overloaded', retry_after: seconds }, 0);
    const pauses = Array.from({ length: 1000 }, () => pause({ first: 100, longest: 10_000 }, n, error) - 1000 * seconds);
    assertRange(pauses, 0, spread);
    assert.ok(Math.min(...pauses) < spread / 10);
  }
});

const calls = {
  rows: (client, signal) => client.table('t').insert({}, { signal }),
  statement: (client, signal) => client.exec('DELETE FROM t', { signal }),
  query: (client, signal) => client.query('SELECT 1', { signal }),
  read: (client, signal) => client.table('t').read(1, { signal }),
  worker: (client, signal) => client.work('q', () => {}, { signal, onError() {} }),
  'live query': drain,
};
const refusals = [[overloaded, 503], [{ error: { code: 'overloaded' } }, 503], [{ error: { code: 'rate_limited', retry_after: 1 } }, 429]];
for (const [name, call] of Object.entries(calls)) {
  test(`${name} backs off`, async (t) => {
    const pass = virtualTime(t);
    for (const [body, status] of refusals) {
      const { client, pauses } = played(() => refusal(body, status), { patience: 600_000 });
      const stop = new AbortController();
      call(client, stop.signal).catch(() => {});
      await pass(580_000);
      stop.abort();
      assertRange(pauses, 1000, 11_000);
    }
  });
}

test('a write without a key is not repeated, because it may have had an effect', async () => {
  const { client, requests } = played(() => refusal());
  await assert.rejects(client.exec('DELETE FROM t', { idempotencyKey: '' }), { code: 'overloaded' });
  assert.equal(requests.length, 1);
});

test('a write that is refused in a shared request is repeated after a pause, with its key and in order', async (t) => {
  const pass = virtualTime(t);
  const done = { row_count: 1, position: '1:1' };
  const answers = [{ status: 200, body: done }, { status: 503, body: overloaded }];
  const { client, requests, pauses } = played((n) => Response.json(n === 0 ? { answers } : done));
  const writes = Promise.all(['a', 'b', 'c'].map((idempotencyKey) => client.table('t').insert({}, { idempotencyKey })));
  await pass(5000);
  await writes;
  assert.deepEqual(requests.slice(1).map(({ headers }) => headers['Idempotency-Key']), ['b', 'c']);
  assert.deepEqual([pauses[0] >= 1000, pauses[1]], [true, 0]);
});

test('a pause outlasts the write that gives up', async (t) => {
  const pass = virtualTime(t);
  const { client, pauses } = played(() => refusal(), { patience: 5000 });
  const codes = [];
  for (let i = 0; i < 2000; i++) {
    codes.push(client.table('t').insert({}).catch((error) => error.code));
    await pass(10);
  }
  await pass(20_000);
  assert.deepEqual(new Set(await Promise.all(codes)), new Set(['overloaded']));
  assert.ok(Math.min(...pauses) >= 1000, `the pauses are ${pauses}`);
});

const accepted = frame('subscribed', subscribed) + frame('ready', {}, '1:1') + frame('progress', {}, '1:2');
const consistent = frame('subscribed', subscribed) + frame('consistent', { position: '1:1', queries: ['1:1'] });
const watch = async (client, signal) => signal.addEventListener('abort', client.live('SELECT * FROM t').subscribe(() => {}));
for (const [name, follow, begin, end, asked, first] of [
  ['a lost subscription', drain, accepted, '', 0, 100],
  ['an ended subscription', drain, accepted, frame('error', overloaded), 1000, 1000],
  ['lost live rows', watch, consistent, '', 0, 100],
  ['an ended query of live rows', watch, consistent, frame('ended', { query: 0, ...overloaded }), 1000, 1000],
]) {
  test(`the pauses of ${name} start over only after a connection has lasted`, async (t) => {
    const pass = virtualTime(t);
    for (const [lasts, spread] of [[10, 10_000], [15_000, first]]) {
      const { client, pauses } = played(() => stream(begin, lasts, end));
      const stop = new AbortController();
      follow(client, stop.signal).catch(() => {});
      await pass(1_200_000);
      stop.abort();
      assertRange(pauses.map((ms) => ms - lasts), asked, asked + spread);
    }
  });
}
