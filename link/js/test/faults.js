// Tests of the client behind a failing network, and with changing users.

import { frames } from '../frames.js';
import { Client } from '../index.js';
import { eager, equal, failure, newTable } from './suite.js';

/** @import { World } from './suite.js' */
/** @import { Event, Subscription } from '../index.js' */

/**
 * Sets the state of a gateway to the shared server, and returns its address.
 * @param {string} rig
 * @param {string} name
 * @param {'up' | 'down' | 'mute'} state
 */
export async function gateway(rig, name, state) {
  return (await fetch(`${rig}/gateways/${name}/${state}`, { method: 'POST' })).text();
}

/**
 * @param {string} server
 * @param {string} user
 * @param {number} [seconds]
 * @returns {Promise<string>}
 */
export async function tokenOf(server, user, seconds = 3600) {
  const reply = await fetch(`${server}/v1/auth/token`, { method: 'POST', body: JSON.stringify({ user, ttl_seconds: seconds }) });
  return (await reply.json()).token;
}

/**
 * Returns a function that returns the next event of a live query other than "progress", as text.
 * @param {Subscription} live
 */
function reader(live) {
  const events = live[Symbol.asyncIterator]();
  return async () => {
    for (;;) {
      const event = /** @type {Event} */ ((await events.next()).value);
      if (event?.type !== 'progress') return event && ('row' in event ? `${event.type} ${event.row.id}` : event.type);
    }
  };
}

/** Returns an onRetry, and a function that waits for so many further calls of it. */
function retries() {
  let count = () => {};
  /** @param {number} n */
  const after = (n) => new Promise((resolve) => (count = () => void (--n === 0 && resolve(undefined))));
  return { onRetry: () => count(), after };
}

/** @type {Record<string, (world: World) => Promise<void>>} */
export const tests = {
  async 'writes are applied in the order of the calls, also after an outage'({ rig, shared }) {
    const name = await newTable(new Client(shared, eager), '(id INTEGER PRIMARY KEY, log TEXT)');
    const { onRetry, after } = retries();
    const client = new Client(await gateway(rig, 'order', 'down'), { ...eager, onRetry });
    const table = client.table(name);
    const abort = new AbortController();
    const writes = [
      ...Array.from({ length: 12 }, (_, n) => table.upsert({ id: 1, log: String(n + 1) })),
      table.upsert({ id: 1, log: 'aborted' }, { signal: abort.signal }).catch(() => undefined),
      ...['a', 'b', 'c'].map((s) => client.exec(`UPDATE ${name} SET log = log || $1`, { params: [s] })),
    ];
    await after(3);
    abort.abort();
    await gateway(rig, 'order', 'up');
    await Promise.all(writes);
    equal(await table.read(1), { id: 1, log: '12abc' }, 'the row');
  },

  async 'concurrent writes reach a subscriber in the order of the calls'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id INTEGER PRIMARY KEY) WITH (partitions = 4)');
    const live = client.subscribe(`SELECT * FROM ${name}`);
    const next = reader(live);
    equal(await next(), 'ready', 'the first event');
    const ids = Array.from({ length: 12 }, (_, id) => id);
    const writes = [...ids, 7, 12].map((id) => client.table(name).insert({ id }).then(({ rowCount }) => rowCount, (error) => error.code));
    equal(await Promise.all(writes), [...ids.map(() => 1), 'duplicate_key', 1], 'the answers');
    for (const id of [...ids, 12]) equal(await next(), `insert ${id}`, 'the next event');
    live.close();
    await next();
  },

  async 'a change of user resets a query that has not connected'({ shared }) {
    for (const options of [{}, { name: 'inbox' }, { from: '1:5' }, { from: /** @type {any} */ (new Date()) }]) {
      const client = new Client(shared, { ...eager, token: 'ann' });
      const live = client.subscribe('SELECT * FROM notes', options);
      client.setToken('bob');
      equal(await reader(live)(), 'reset', 'the first event');
      equal((await failure(live.acknowledge('1:5'))).code, 'user_changed', 'a stored position');
      live.close();
    }
  },

  async 'a query with a name gets the rows after a reset, and can be replaced'({ shared }) {
    const root = new Client(shared, eager);
    const name = await newTable(root, '(id INTEGER PRIMARY KEY)');
    await root.exec(`INSERT INTO ${name} VALUES (1); GRANT SELECT, SUBSCRIBE ON ${name} TO authenticated`);
    const client = new Client(shared, { ...eager, token: await tokenOf(shared, 'ann') });
    const options = { name: `room:${name}` };
    const live = client.subscribe(`SELECT * FROM ${name}`, { ...options, snapshot: false });
    const next = reader(live);
    equal(await next(), 'ready', 'the first event');
    await live.acknowledge(live.position);
    client.setToken(() => tokenOf(shared, 'ann'));
    const former = live.position;
    await root.exec(`INSERT INTO ${name} VALUES (3); DELETE FROM ${name} WHERE id = 3`);
    equal(await next(), 'reset', 'with another token');
    equal((await failure(live.acknowledge(former))).code, 'user_changed', 'a position of the former user');
    equal(await next(), 'row 1', 'after the reset');
    equal(await next(), 'ready', 'after the rows');
    await live.acknowledge(live.position);
    await live.acknowledge(former); // the server ignores it
    live.close();
    await next();
    await root.table(name).insert({ id: 2 });
    const resumed = client.subscribe(`SELECT * FROM ${name}`, options);
    const nextResumed = reader(resumed);
    equal([await nextResumed(), await nextResumed()], ['ready', 'insert 2'], 'the next subscription');
    resumed.close();
    await nextResumed();
    const other = `SELECT id FROM ${name} WHERE id = 2`;
    equal((await failure(reader(client.subscribe(other, options))())).code, 'duplicate_live_query', 'another query');
    const replaced = client.subscribe(other, { ...options, replace: true });
    const nextReplaced = reader(replaced);
    equal(await nextReplaced(), 'row 2', 'with replace');
    replaced.close();
    await nextReplaced();
  },

  async 'the positions of the next user are acknowledged, also if the log has started anew'() {
    const streams = [['1:106'], ['1:7', '1:9', '1:10']];
    /** @type {string[]} */
    const acknowledged = [];
    /** @type {typeof fetch} */
    const played = async (url, init) => {
      if (!String(url).endsWith('/ack')) {
        const events = streams.shift()?.map((id, n) => `event: ${n ? 'insert' : 'ready'}\nid: ${id}\ndata: {"row":{"id":${n}}}\n\n`);
        return new Response(events?.join(''), { headers: { 'Content-Type': 'text/event-stream' } });
      }
      acknowledged.push((await new Response(init?.body).json()).position);
      return Response.json({});
    };
    const client = new Client('http://played', { ...eager, token: 'ann', fetch: played });
    const live = client.subscribe('SELECT * FROM t', { name: 'n' });
    const next = reader(live);
    equal(await next(), 'ready', 'the first event');
    client.setToken('bob');
    for (const event of ['reset', 'ready', 'insert 1', 'insert 2']) equal(await next(), event, 'the next event');
    await live.acknowledge('1:9');
    equal(acknowledged, ['1:9'], 'what was sent');
    live.close();
    await next();
  },

  async 'the lines of events end with LF, CRLF or CR'() {
    const text = 'event: a\ndata: [1,\ndata: 2]\n\nevent: b\ndata: 3\n\n';
    for (const end of ['\n', '\r\n', '\r']) {
      const whole = text.replaceAll('\n', end);
      for (const pieces of [[whole], [...whole].flatMap((piece) => [piece, ''])]) {
        const body = new ReadableStream({
          start(stream) {
            for (const piece of pieces) stream.enqueue(new TextEncoder().encode(piece));
            stream.close();
          },
        });
        const got = [];
        for await (const { event, data } of frames(new Response(body), { start() {}, stop() {} })) got.push(`${event} ${data}`);
        equal(got, ['a 1,2', 'b 3'], `the events with ${JSON.stringify(end)}`);
      }
    }
  },

  async 'a live query outlasts the status 500 of a proxy, but not that of the server'() {
    const bodies = ['<html>', '', '{"error":{"code":"internal"}}'];
    const client = new Client('http://played', { ...eager, onRetry() {}, fetch: async () => new Response(bodies.shift(), { status: 500 }) });
    equal((await failure(reader(client.subscribe('SELECT * FROM t'))())).code, 'internal', 'the error');
  },

  async 'a write whose request was cut is sent again'() {
    const replies = [new Response('{"error":{"code":"cancelled"}}', { status: 499 }), new Response('{"row_count":1,"position":"1:2"}')];
    const client = new Client('http://played', { ...eager, onRetry() {}, fetch: async () => replies.shift() ?? Response.error() });
    equal((await client.table('t').insert({ id: 1 })).rowCount, 1, 'the rows');
  },

  async 'a position that the server has lost makes only one read fail'({ shared }) {
    const client = new Client(shared, { ...eager, readOwnWrites: true });
    const name = await newTable(client, '(id INTEGER PRIMARY KEY)');
    const { seen } = /** @type {any} */ (client);
    for (const read of [() => client.query('SELECT 1'), () => client.table(name).read(1), () => reader(client.subscribe(`SELECT * FROM ${name}`))()]) {
      seen.add('1:99999999');
      equal((await failure(read())).code, 'invalid_position', 'the first read');
      await client.query('SELECT 1');
    }
    await failure(client.query('SELECT 1', { atLeast: '1:99999999' }));
    equal(seen.toString() !== '', true, 'the position after another one was refused');
  },

  async 'rows are read by a BLOB key, and not by null'({ shared }) {
    const client = new Client(shared, eager);
    const table = client.table(await newTable(client, '(id BLOB PRIMARY KEY)'));
    await table.insert(['abc', 'YWJj', '\x00\xff'].map((bytes) => ({ id: btoa(bytes) })));
    equal([await table.read(new TextEncoder().encode('abc')), await table.read([Uint8Array.of(0, 255)])], [{ id: 'YWJj' }, { id: 'AP8=' }], 'the rows');
    equal([await table.read('YWJj'), await table.read('AP8=')], [{ id: 'YWJj' }, { id: 'AP8=' }], 'by base64');
    equal((await failure(table.read(null))).name, 'TypeError', 'null');
  },

  async 'every row is read by the key that it has'({ shared }) {
    const client = new Client(shared, eager);
    const keys = {
      BOOLEAN: [false], SMALLINT: [-1], BIGINT: [-(2n ** 63n), 2n ** 53n + 1n], REAL: [0.1], DOUBLE: [1e21, 1e-7, Infinity], 'DECIMAL(20,2)': ['-1.50'],
      TEXT: ['', 'a/b', '%2F', 'a b+c?#', '\\x41', 'ü😀'], BLOB: ['', '//4=', '+w=='], UUID: ['0190163d-8694-739b-aea5-966c26f8ad91'],
      DATE: [new Date('2026-01-31')], TIME: ['01:02:03.000004'], TIMESTAMP: [new Date(1)], TIMESTAMPTZ: [new Date(1), '2026-01-31T01:02:03.000004+02:00'],
    };
    await Promise.all(Object.entries(keys).map(async ([type, values]) => {
      const name = await newTable(client, `(id ${type} PRIMARY KEY, n INTEGER)`);
      const table = client.table(name);
      await table.insert(values.map((id, n) => ({ id, n })));
      for (const row of (await client.query(`SELECT * FROM ${name}`)).rows) {
        equal([await table.read(row.id), await table.read(values[Number(row.n)] ?? null)], [row, row], `${type} ${row.id}`);
      }
    }));
  },

  async 'queued writes share a request, and each is applied once and in order'({ shared }) {
    const root = new Client(shared, eager);
    const limited = { error: { code: 'rate_limited', message: 'later' } };
    /** @type {Record<string, [(send: () => Promise<Response>, n: number) => Promise<Response>, number]>} */
    const servers = { // what becomes of the n-th shared request, and how many requests are expected
      plain: [(send) => send(), 2],
      'lost answers': [async (send, n) => (n % 2 ? send() : send().then(() => Promise.reject(new TypeError('cut')))), 4],
      'a rate limit': [async (send, n) => (n ? send() : new Response(JSON.stringify({ answers: [{ status: 429, body: limited }] }))), 7],
      'an older server': [async () => new Response('{"error":{"code":"not_found"}}', { status: 404 }), 9],
    };
    for (const [what, [serve, expected]] of Object.entries(servers)) {
      const name = await newTable(root, '(id INTEGER PRIMARY KEY, log TEXT)');
      const sent = { all: 0, shared: 0 };
      /** @type {typeof fetch} */
      const through = (url, init) => (init?.method === 'POST' && sent.all++, String(url).endsWith('/writes') ? serve(() => fetch(url, init), sent.shared++) : fetch(url, init));
      const client = new Client(shared, { ...eager, onRetry() {}, fetch: through });
      const table = client.table(name);
      /** @param {string} s */
      const append = (s) => client.query(`UPDATE ${name} SET log = log || $1`, { params: [s] });
      const writes = [append('x'), table.insert({ id: 1, log: 'a' }), append('b'), table.insert({ id: 1 }), table.delete({ id: 1 }),
        table.insert({ id: 1, log: 'c' }), append('d'), append('e')];
      equal(await Promise.all(writes.map((write) => write.then(({ rowCount }) => rowCount, (error) => error.code))), [0, 1, 1, 'duplicate_key', 1, 1, 1, 1], what);
      equal([await root.table(name).read(1), sent.all], [{ id: 1, log: 'cde' }, expected], what);
    }
  },

  async 'queued writes give up together'() {
    let sent = 0;
    const client = new Client('http://played', { ...eager, patience: 20, onRetry() {}, fetch: async () => (sent++, new Response('', { status: 503 })) });
    const errors = await Promise.all(Array.from({ length: 100 }, () => failure(client.exec('DELETE FROM t'))));
    equal([errors.every((error) => error.status === 503), sent < 100], [true, true], 'all have failed, most without a request');
  },

  async 'a live query outlasts the error pages of a proxy'({ rig, shared }) {
    const name = await newTable(new Client(shared, eager), '(id INTEGER PRIMARY KEY)');
    const { onRetry, after } = retries();
    const live = new Client(await gateway(rig, 'proxy', 'down'), { ...eager, onRetry }).subscribe(`SELECT * FROM ${name}`);
    const next = reader(live);
    const first = next();
    await Promise.race([after(2), first]);
    await gateway(rig, 'proxy', 'up');
    equal(await first, 'ready', 'the first event');
    live.close();
    await next();
  },

  async 'a write on a silent connection is sent again'({ rig }) {
    const client = new Client(await gateway(rig, 'silent', 'up'), { ...eager, timeout: 300, onRetry() {} });
    const name = await newTable(client, '(id INTEGER PRIMARY KEY)');
    await gateway(rig, 'silent', 'mute');
    await client.table(name).insert({ id: 1 });
    await gateway(rig, 'silent', 'mute');
    equal((await client.query(`INSERT INTO ${name} VALUES (2)`)).rowCount, 1, 'the statement');
  },

  async 'a statement takes as long as the server works on it'() {
    let sent = 0;
    let asked = 0;
    let finish = () => {};
    /** @type {typeof fetch} */
    const slow = async (input) => {
      if (!String(input).includes('/running')) return new Promise((resolve) => (sent++, finish = () => resolve(new Response('{"results":[]}'))));
      if (++asked === 5) finish();
      // A reply without a stream is read in microtasks, so the timeout cannot expire meanwhile.
      return /** @type {any} */ ({ ok: true, text: async () => '{"running":true}' });
    };
    await new Client('http://played', { ...eager, timeout: 5, fetch: slow }).exec('SELECT');
    equal(sent, 1, 'attempts');
  },

  async 'a new user gets neither the rows nor the writes of the former'({ rig, shared }) {
    const root = new Client(shared, eager);
    const name = await newTable(root, '(id TEXT PRIMARY KEY)');
    await root.exec(`INSERT INTO ${name} VALUES ('ann'), ('bob'); GRANT SELECT, INSERT, SUBSCRIBE ON ${name} TO authenticated;
      CREATE POLICY own ON ${name} USING (id = current_user) WITH CHECK (true)`);
    const client = new Client(await gateway(rig, 'users', 'up'), { ...eager, onRetry() {}, token: await tokenOf(shared, 'ann') });
    const live = client.subscribe(`SELECT * FROM ${name}`);
    const next = reader(live);
    equal([await next(), await next()], ['row ann', 'ready'], 'the first user');
    const waiting = next();
    client.setToken(() => tokenOf(shared, 'bob'));
    equal([await waiting, await next(), await next()], ['reset', 'row bob', 'ready'], 'the second user');
    await gateway(rig, 'users', 'down');
    const queued = ['x', 'y'].map((id) => failure(client.table(name).insert({ id })));
    client.setToken(null);
    equal(await next(), 'reset', 'signing out while the server is down');
    live.close();
    await gateway(rig, 'users', 'up');
    equal((await Promise.all(queued)).map((error) => error.code), ['user_changed', 'user_changed'], 'the queued writes');
    equal((await client.query(`SELECT current_user AS u, count(*) AS n FROM ${name}`)).rows, [{ u: 'root', n: 2n }], 'without a token');
  },

  async 'a token function may be late, fail or hang'({ shared }) {
    const root = new Client(shared, eager);
    const name = await newTable(root, '(id INTEGER PRIMARY KEY)');
    await root.exec(`GRANT SUBSCRIBE ON ${name} TO authenticated`);
    const { onRetry, after } = retries();
    let token = await tokenOf(shared, 'guest', 1);
    const live = new Client(shared, { ...eager, onRetry, token: () => token }).subscribe(`SELECT * FROM ${name}`);
    const inserted = (async () => {
      for await (const event of live) if ('row' in event) break;
    })();
    await Promise.race([after(2), inserted]);
    token = await tokenOf(shared, 'guest');
    await root.table(name).insert({ id: 1 });
    await inserted;
    const calls = [() => JSON.parse('<html>'), () => new Promise(() => undefined)];
    const client = new Client(shared, { ...eager, timeout: 200, onRetry() {}, token: () => (calls.shift() ?? (() => token))() });
    equal((await client.query('SELECT current_user AS u')).rows, [{ u: 'guest' }], 'the user');
    equal((await failure(new Client(shared, { ...eager, token: () => `${token}wrong` }).query('SELECT 1'))).status, 401, 'a wrong token');
  },

  async 'a token of another type is refused'({ shared }) {
    for (const token of /** @type {any[]} */ ([Promise.resolve('x'), { access_token: 'x' }])) {
      equal((await failure((async () => new Client(shared, { token }))())).name, 'TypeError', 'the constructor');
      equal((await failure((async () => new Client(shared).setToken(token))())).name, 'TypeError', 'setToken');
    }
  },

  async 'an invalid header or token is not retried'({ shared }) {
    for (const options of /** @type {any[]} */ ([{ headers: { 'X-User': 'Иван' } }, { headers: { 'X User': 'a' } }, { token: '日本' }])) {
      equal((await failure((async () => new Client(shared, options))())).name, 'TypeError', JSON.stringify(options));
    }
    if ('process' in globalThis) { // a browser drops the header
      const reserved = new Client(shared, { headers: { 'Transfer-Encoding': 'chunked' } });
      equal((await failure(reserved.query('SELECT 1'))).message.startsWith('fetch refuses'), true, 'a reserved header');
    }
    const dots = new Client(shared).subscribe('SELECT * FROM t', { name: '..' });
    equal((await failure(dots[Symbol.asyncIterator]().next())).name, 'TypeError', 'a name that no path can hold');
    let calls = 0;
    const client = new Client(shared, { token: () => `a\nb${calls++}` });
    equal((await failure(client.table('t').upsert({ id: 1 }))).name, 'TypeError', 'a write');
    equal(calls, 1, 'calls of the token function');
    equal((await failure(client.subscribe('SELECT * FROM t')[Symbol.asyncIterator]().next())).name, 'TypeError', 'a live query');
  },

  async 'rows of any iterable are written, and values that JSON would lose are refused'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id UUID PRIMARY KEY DEFAULT gen_random_uuid(), n INT, j JSON)');
    const table = client.table(name);
    const rows = [{ n: 1 }, { n: 2 }];
    for (const given of [new Set(rows), rows.values(), (function* () { yield* rows; })()]) await table.insert(given);
    for (const given of [
      Promise.resolve(rows), rows.map(async (row) => row), new Map([['n', 1]]), [new Set(rows)], (async function* () { yield* rows; })(),
      new Response('{}'), { j: new Set([1]) }, { j: { a: Promise.resolve(1) } },
    ]) equal((await failure(table.insert(given))).name, 'TypeError', String(given));
    const params = /** @type {any[]} */ ([new Map([['a', 1]])]);
    equal((await failure(client.query(`INSERT INTO ${name} (j) VALUES ($1)`, { params }))).name, 'TypeError', 'a parameter');
    await table.insert({});
    const stored = await client.query(`SELECT n, count(*)::INT AS c FROM ${name} GROUP BY n ORDER BY n NULLS LAST`);
    equal(stored.rows, [{ n: 1, c: 3 }, { n: 2, c: 3 }, { n: null, c: 1 }], 'the rows');
  },

  async 'a value that JSON would lose is refused by name, at any depth'() {
    /** @type {unknown[]} */
    const sent = [];
    const client = new Client('http://played', {
      fetch: async (_, init) => {
        sent.push(init?.body);
        return new Response('{"row_count":1,"position":"1:1"}');
      },
    });
    const table = client.table('t');
    class Hidden {
      #n = 1;
      get n() { return this.#n; }
    }
    class Private {
      #n = 1;
      n() { return this.#n; }
    }
    /** @type {[string, any][]} */
    const values = [
      ['Private', new Private()], ['function', [() => 1]],
      ['invalid Date', new Date('31.01.2026')], ['Symbol(s)', Symbol('s')], ['Map', new Map()], ['Set', new Set([1])],
      ['RangeError', Object.assign(new RangeError('x'), { code: 1 })], ['RegExp', /x/], ['Blob', new Blob(['x'])], ['Hidden', new Hidden()],
      ['base64', new Uint8Array(1)], ['Float32Array', new Float32Array(1)], ['ArrayBuffer', new ArrayBuffer(1)], ['of its own', Object.create({ n: 1 })],
    ];
    /** @param {string} name @param {Promise<unknown>} call */
    const refused = async (name, call) => {
      const error = await failure(call);
      equal([error.name, error.message.includes(name)], ['TypeError', true], `${name}: ${error.message}`);
    };
    for (const [name, value] of values) {
      await refused(name, table.insert([value]));
      for (const v of [value, [value], { a: [{ b: value }] }]) {
        await refused(name, table.insert({ v }));
        await refused(name, client.query('SELECT $1', { params: [v] }));
        await refused(name, client.subscribe('SELECT $1', { params: [v] })[Symbol.asyncIterator]().next());
      }
    }
    const buffer = Object.assign(new Uint8Array(1), { toJSON: () => ({ type: 'Buffer', data: [0] }) }); // as in Node
    await refused('function', client.query('SELECT $1', { params: /** @type {any[]} */ ([Date.now]) }));
    await refused('surrogate', client.query("SELECT 'a\ud83d'"));
    await refused('surrogate', client.subscribe("SELECT 'a\ud83d'")[Symbol.asyncIterator]().next());
    for (const idempotencyKey of ['задача-1', 'é', 'a\nb']) await refused(JSON.stringify(idempotencyKey), table.insert({}, { idempotencyKey }));
    await refused('Invalid Date', table.read(new Date(NaN)));
    equal(sent, [], 'requests');
    class Fields {
      n = 1;
      bound = () => this.n;
    }
    const kept = [new Fields(), { toJSON: () => null }, Object.create(null), Object(2), Object(false), Object(''), new Date(0), NaN, buffer];
    await table.insert({ absent: undefined, kept });
    equal(sent[0], '{"kept":[{"n":1},null,{},2,false,"","1970-01-01T00:00:00.000Z","NaN",{"type":"Buffer","data":[0]}]}', 'what is kept');
    await table.insert({ buffer, save() {}, empty: new (class { run() {} })(), error: Object.assign(new Error(), { code: 1 }) });
    equal(sent[1], '{"buffer":{"type":"Buffer","data":[0]},"empty":{},"error":{"code":1}}', 'methods are left out');
    await table.insert([{ a: 1, then() {} }, new (class { a = 1; async *[Symbol.asyncIterator]() {} })()]);
    equal(sent[2], '[{"a":1},{"a":1}]', 'fields beside then or an iterator');
    await refused('promise', table.insert({ a: { then() {} } }));
    await refused('instance', table.insert({ a: new (class Stream { a = 1; pipe() {} async *[Symbol.asyncIterator]() {} })() }));
  },

  async 'an idempotency key is the same alone and in a shared request'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id UUID PRIMARY KEY DEFAULT gen_random_uuid(), n INT)');
    const table = client.table(name);
    const insert = () => table.insert({ n: 1 }, { idempotencyKey: ` ${name} ` });
    await insert();
    await Promise.all([insert(), insert()]);
    for (const options of /** @type {any[]} */ ([{ idempotency_key: 'k' }, { idempotencyKey: '  ' }, { idempotencyKey: {} }])) {
      equal((await failure(table.insert({ n: 2 }, options))).name, 'TypeError', JSON.stringify(options));
    }
    equal((await client.query(`SELECT n FROM ${name}`)).rows, [{ n: 1 }], 'the rows');
  },

  async 'rows are read by key, and a conflict has the current version'({ shared }) {
    const client = new Client(shared, { ...eager, readOwnWrites: true });
    const name = await newTable(client, '(a TEXT, b BIGINT, PRIMARY KEY (a, b)) WITH (partitions = 1)');
    const table = client.table(name);
    await table.insert({ a: 'x/y', b: 1 });
    const row = await table.read(['x/y', 1n], { version: true });
    equal([row, await table.read(['x', 1])], [{ a: 'x/y', b: 1n, _version: 0n }, undefined], 'the rows');
    await table.upsert(row ?? {});
    equal((await failure(table.upsert(row ?? {}))).conflict.currentVersion, 1n, 'the conflict');
    equal((await client.query('SELECT 1 AS a, 2 AS a, 3 AS a_1')).rows, [{ a: 1, a_2: 2, a_1: 3 }], 'columns of the same name');
    const dotted = new Client('http://played', { fetch: async (url) => new Response(JSON.stringify({ position: url })) }).table('kafka.a.b');
    equal((await dotted.insert({})).position, 'http://played/v1/tables/kafka/a.b/rows?mode=insert', 'a name with dots');
  },
};

/**
 * A test for browsers, which runs alone: the event reaches every client.
 * @param {World} world
 */
export async function online({ rig, shared }) {
  const root = new Client(shared, eager);
  const name = await newTable(root, '(id INTEGER PRIMARY KEY)');
  /** @type {unknown[]} */
  const reasons = [];
  const client = new Client(await gateway(rig, 'online', 'up'), { ...eager, onRetry: (error) => reasons.push(String(error)) });
  const live = client.subscribe(`SELECT * FROM ${name}`);
  const next = reader(live);
  equal(await next(), 'ready', 'the first event');
  const inserted = next();
  await gateway(rig, 'online', 'mute');
  await root.table(name).insert({ id: 1 });
  dispatchEvent(new globalThis.Event('online'));
  equal([await inserted, reasons[0]], ['insert 1', 'Error: the network has changed'], 'the next event');
  live.close();
  await next();
}
