// Tests of the warnings of live queries, without a server.

import assert from 'node:assert/strict';
import test from 'node:test';
import { Client } from '../index.js';

const subscribed = ['subscribed', { id: 'q', query: 0, columns: [{ name: 'id', type: 'INTEGER' }], warnings: ['copying'] }];
const cleared = ['warnings', { query: 0, warnings: [] }];

/** Returns a client whose live query receives some events, and then stays open. */
function played(...events) {
  const text = events.map(([event, data, id = '']) => `event: ${event}\nid: ${id}\ndata: ${JSON.stringify(data)}\n\n`).join('');
  const fetch = async () => new Response(
    new ReadableStream({ start: (stream) => stream.enqueue(new TextEncoder().encode(text)) }),
    { headers: { 'Content-Type': 'text/event-stream' } },
  );
  return new Client('http://played', { fetch });
}

test('a subscription has the current warnings', async () => {
  const subscription = played(subscribed, ['ready', {}, '1:1'], cleared, ['progress', {}, '1:2']).subscribe('SELECT id FROM t');
  const seen = [];
  for await (const { type } of subscription) {
    if (seen.push([type, subscription.warnings]) === 2) break;
  }
  assert.deepEqual(seen, [['ready', ['copying']], ['progress', []]]);
});

test('live rows show a change of the warnings without a new state', async () => {
  const live = played(subscribed, ['consistent', { position: '1:1', queries: ['1:1'] }], cleared).live('SELECT id FROM t');
  const seen = [];
  let stop;
  await new Promise((resolve) => {
    stop = live.subscribe(({ status, warnings }) => seen.push([status, warnings]) === 3 && resolve());
  });
  stop();
  assert.deepEqual(seen, [['loading', []], ['live', ['copying']], ['live', []]]);
});
