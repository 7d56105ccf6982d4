// The tests of the client. They run in Node (client.test.js) and in browsers (test/linktest),
// against real servers that the rig has.

import { Feed } from '../feed.js';
import { Client, KalamError, stringify } from '../index.js';
import { Socket } from '../socket.js';

/** @import { ClientOptions, Event, Row } from '../index.js' */

/**
 * What the tests need of the world that they run in.
 * @typedef {{ rig: string, shared: string }} World
 */

/**
 * @param {unknown} got
 * @param {unknown} want
 * @param {string} what
 */
export function equal(got, want, what) {
  const text = (/** @type {unknown} */ v) => JSON.stringify(v, (_, x) => (typeof x === 'bigint' ? `${x}n` : x));
  if (text(got) !== text(want)) throw new Error(`${what}: got ${text(got)}, want ${text(want)}`);
}

let tables = 0;

/**
 * @param {Client} client
 * @param {string} definition
 */
export async function newTable(client, definition) {
  const name = `default.js${Date.now().toString(36)}_${++tables}`;
  await client.exec(`CREATE TABLE ${name} ${definition}`);
  return name;
}

/**
 * @param {Promise<unknown>} promise
 * @returns {Promise<any>}
 */
export async function failure(promise) {
  try {
    await promise;
  } catch (error) {
    return error;
  }
  throw new Error('nothing failed');
}

export const eager = { backoff: { first: 1, longest: 100 }, patience: 180_000 };

/** @type {Record<string, (world: World) => Promise<void>>} */
export const tests = {
  async 'a transaction with savepoints outlasts lost replies'({ shared }) {
    const root = new Client(shared, eager);
    const name = await newTable(root, '(id INT PRIMARY KEY)');
    const insert = `INSERT INTO ${name} VALUES`;
    const ids = async () => (await root.query(`SELECT id FROM ${name} ORDER BY id`)).rows.map((row) => row.id);
    let requests = 0;
    /** @type {typeof fetch} */
    const lossy = async (url, init) => {
      const response = await fetch(url, init);
      if (++requests % 2) throw new Error('lost');
      return response;
    };
    const client = new Client(shared, { ...eager, fetch: lossy });
    equal(await failure(client.transaction((tx) => tx.exec(`${insert} (1)`).then(() => Promise.reject(7)))), 7, 'the reason');
    const level = await client.transaction((tx) => tx.query('SHOW transaction_isolation'), { isolation: 'serializable' });
    equal(level.rows, [{ transaction_isolation: 'serializable' }], 'the level');
    const leaked = await client.transaction(async (tx) => {
      await Promise.all([1, 2].map((id) => tx.query(`${insert} ($1)`, { params: [id] })));
      equal((await failure(tx.transaction((inner) => inner.exec(`${insert} (3); ${insert} (1)`)))).code, 'duplicate_key', 'the savepoint');
      await tx.transaction((inner) => inner.exec(`${insert} (4)`));
      equal(await ids(), [], 'before the commit');
      return tx;
    });
    equal((await failure(leaked.exec(`${insert} (5)`))).code, 'no_transaction', 'after the end');
    const swallowed = root.transaction(async (tx) => {
      equal((await failure(tx.exec(`${insert} (6); SET statement_timeout = 50; SELECT sum(range) FROM range(1e15::BIGINT)`))).code, 'timeout', 'the error');
    });
    equal((await failure(swallowed)).code, 'in_failed_transaction', 'the commit');
    equal(await ids(), [1, 2, 4], 'the rows');
  },

  async 'a function takes its arguments by position or by name'({ shared }) {
    const client = new Client(shared, eager);
    const name = `${await newTable(client, '(id INT PRIMARY KEY)')}_size`;
    await client.exec(`CREATE FUNCTION ${name.slice('default.'.length)}(b bytea, times int = 1, OUT n int) RETURN times * length(b)`);
    equal((await client.call(name, [Uint8Array.of(0, 255)])).rows, [{ n: 2 }], 'by position');
    equal((await client.call(name, { times: 3, b: 'ab' })).rows, [{ n: 6 }], 'by name');
  },

  async 'a commit without a reply has an unknown outcome'({ shared }) {
    const client = new Client(shared, { patience: 0, fetch: (url, init) => (String(init?.body).includes('COMMIT') ? Promise.reject(new Error('lost')) : fetch(url, init)) });
    equal((await failure(client.transaction(() => {}))).code, 'commit_unknown', 'the code');
  },

  async 'who sends too much waits as long as the server asks'({ shared }) {
    const root = new Client(shared, eager);
    const name = await newTable(root, '(id BIGINT PRIMARY KEY)');
    const user = `busy${Date.now().toString(36)}`;
    await root.exec(`CREATE USER ${user} PASSWORD 'secret' WITH (requests = 1); GRANT SELECT, SUBSCRIBE ON ${name} TO ${user}`);
    /** @type {any[]} */
    const refusals = [];
    const client = new Client(shared.replace('://', `://${user}:secret@`), { ...eager, onRetry: (error) => refusals.push(error) });
    const follow = async () => {
      const live = client.subscribe(`SELECT * FROM ${name}`);
      for await (const event of live) if (event.type === 'ready') live.close();
    };
    for (let attempt = 0; attempt < 10 && refusals.length === 0; attempt++) {
      // On a slow machine, the requests may stay within the limit.
      await Promise.all(Array.from({ length: 6 }, (_, i) => (i % 2 ? follow() : client.query('SELECT 1'))));
    }
    const [first] = refusals;
    equal([first?.code, first?.retryAfter > 0 && first?.retryAfter <= 5], ['rate_limited', true], 'the first refusal');
    // The ticket, the handshake and the query of a new WebSocket are never allowed in a row.
    const live = new Client(shared.replace('://', `://${user}:secret@`), { ...eager, onRetry() {} }).live(`SELECT * FROM ${name}`);
    let stop = () => {};
    await new Promise((resolve) => (stop = live.subscribe(({ status }) => status === 'loading' || resolve(status))));
    equal(live.snapshot.status, 'live', 'a live result on a new connection');
    stop();
  },

  async 'event streams are appended to, read and followed from an offset'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, `("a""b" TEXT, "order" BIGINT, data JSON, b BLOB, PRIMARY KEY ("a""b", "order")) WITH (type = 'events')`);
    const events = client.eventTable(name, { streamColumn: 'a"b', versionColumn: 'order' });
    const data = [{ n: 2n ** 63n - 1n }, '12', [1, 'a']];
    const appends = [events.append('s', data.map((data) => ({ data })), { expectedVersion: 0 }), events.append('s', {}), events.append('s', [{}, { b: 'AP8=' }])];
    equal(await Promise.all(appends), [3n, 4n, 6n], 'the versions');
    equal((await failure(events.append('s', {}, { expectedVersion: 3 }))).conflict.currentVersion, 6n, 'the conflict');
    equal((await events.read('s', { limit: 3 })).map((e) => e.data), data, 'the data');
    equal((await events.read('s', { from: 5 })).map((e) => e.b), [null, 'AP8='], 'forward');
    equal((await events.read('s', { from: 3, backward: true, limit: 2 })).map((e) => e.order), [3n, 2n], 'backward');
    const live = client.subscribe(`SELECT * FROM ${name}`, { from: 'offset:1' });
    for (const version of [2n, 3n, 4n]) {
      for await (const event of live) {
        if (event.type === 'ready' || event.type === 'progress') continue;
        equal(event.type === 'insert' && event.row.order, version, 'the next event');
        break;
      }
    }
  },

  async 'an event stream can have a binary name'({ shared }) {
    const client = new Client(shared, eager);
    const events = client.eventTable(await newTable(client, `(stream BLOB, version BIGINT, l BLOB[], j JSON[], PRIMARY KEY (stream, version)) WITH (type = 'events')`));
    const lists = { l: ['/w==', null], j: ['1', { a: 1 }] };
    await events.append('/wA=', lists);
    equal(await events.read('/wA='), [{ stream: '/wA=', version: 1n, ...lists }], 'the events');
  },

  async 'append rejects a misspelled expected version'({ shared }) {
    const events = new Client(shared, eager).eventTable('none');
    for (const options of /** @type {any[]} */ ([0, { expectedRevision: 0 }])) equal((await failure(events.append('s', {}, options))).name, 'TypeError', 'the error');
  },

  async 'a worker that is stopped while it takes a job completes the job'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id BIGINT PRIMARY KEY)');
    await client.exec(`CREATE QUEUE ${name}_q AS SELECT id FROM ${name}; INSERT INTO ${name} VALUES (1)`);
    const stop = new AbortController();
    await Promise.all([client.work(`${name}_q`, () => {}, { signal: stop.signal }), stop.abort()]);
    equal((await client.query(`SELECT id FROM ${name}_q`)).rows, [], 'the jobs');
  },

  async 'a worker commits the effect of a job once'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id BIGINT PRIMARY KEY)');
    const queue = `${name}_q`;
    await client.exec(`CREATE QUEUE ${queue} WITH (lease = '1 hour') AS SELECT id FROM ${name} WHERE id = 0`);
    const [taken] = await Promise.all([client.query(`TAKE 1 FROM ${queue} WAIT '1 minute'`), client.table(name).insert({ id: 0 })]);
    equal(taken.rows.length, 1, 'the jobs of a later write');
    await client.exec(`UPDATE ${queue} SET _due = now(), _attempts = 0`);
    const stop = new AbortController();
    /** @type {any[]} */
    const errors = [];
    let requests = 0;
    const flaky = new Client(shared, { ...eager, patience: 0, fetch: (...args) => (requests++ ? fetch(...args) : Promise.reject(new Error('down'))) });
    await flaky.work(queue, async ({ _attempts: n }) => {
      if (n === 1) throw new Error('handler');
      if (n === 2) equal((await client.query(`SELECT _error FROM ${queue}`)).rows, [{ _error: 'Error: handler' }], 'the recorded error');
      if (n === 3) await client.exec(`UPDATE ${queue} SET _due = now(); TAKE 1 FROM ${queue}; UPDATE ${queue} SET _due = now()`); // another worker
      if (n === 5) stop.abort();
      return { sql: `INSERT INTO ${name} VALUES ($1) -- comment`, params: [n === 2 ? 0 : n] };
    }, { signal: stop.signal, retryDelay: 1, onError: (error) => errors.push(error) });
    equal(errors.map((e) => e.code ?? e.message), ['down', 'handler', 'duplicate_key', 'version_conflict'], 'the errors');
    equal((await client.query(`SELECT id FROM ${name} WHERE id > 0 UNION ALL SELECT id FROM ${queue}`)).rows, [{ id: 5n }], 'effects and jobs');
    equal((await failure(client.work('nowhere', () => {}))).code, 'unknown_table', 'a permanent error');
  },

  async 'a worker renews its lease, and commits after the handler has extended it'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id INT PRIMARY KEY)');
    const queue = `${name}_q`;
    await client.exec(`CREATE QUEUE ${queue} WITH (lease = '500 milliseconds') AS SELECT id FROM ${name} WHERE id = 0; INSERT INTO ${name} VALUES (0)`);
    const stop = new AbortController();
    await client.work(queue, async (/** @type {any} */ job) => {
      stop.abort();
      for await (const { type } of client.subscribe(`SELECT id FROM ${queue} WHERE _due > $1`, { params: [job._due] })) {
        if (type === 'row' || type === 'insert') break;
      }
      await client.exec(`UPDATE ${queue} SET _due = now() + INTERVAL '1 hour'`);
      return { sql: `INSERT INTO ${name} VALUES (1)` };
    }, { signal: stop.signal });
    equal((await client.query(`SELECT id FROM ${name} WHERE id > 0 UNION ALL SELECT id FROM ${queue}`)).rows, [{ id: 1 }], 'effects and jobs');
  },

  async 'a job without an effect is acknowledged if its handler extends the lease and continues'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id INT PRIMARY KEY)');
    const queue = `${name}_q`;
    await client.exec(`CREATE QUEUE ${queue} WITH (lease = '500 milliseconds') AS SELECT id FROM ${name}; INSERT INTO ${name} VALUES (0)`);
    const stop = new AbortController();
    await client.work(queue, async () => {
      stop.abort();
      await client.exec(`UPDATE ${queue} SET _due = now() + INTERVAL '3 seconds'`);
      let renewals = 0;
      for await (const { type } of client.subscribe(`SELECT _due FROM ${queue}`)) {
        if (type === 'update' && ++renewals === 3) break;
      }
    }, { signal: stop.signal });
    equal((await client.query(`SELECT id FROM ${queue}`)).rows, [], 'the jobs');
  },

  async 'a job remains if its handler postpones it and has no effect'({ shared }) {
    const client = new Client(shared, eager);
    await Promise.all([[3_600_000, 0], [3_600_000, 2000], [100, 2000]].map(async ([delay, lasting]) => {
      const name = await newTable(client, '(id INT PRIMARY KEY)');
      const queue = `${name}_q`;
      await client.exec(`CREATE QUEUE ${queue} WITH (lease = '1 second') AS SELECT id FROM ${name}; INSERT INTO ${name} VALUES (0)`);
      const stop = new AbortController();
      await client.work(queue, async () => {
        stop.abort();
        await client.exec(`UPDATE ${queue} SET _due = now() + INTERVAL '${delay} milliseconds'`);
        await new Promise((resolve) => { setTimeout(resolve, lasting); });
      }, { signal: stop.signal, onError() {} });
      equal((await client.query(`SELECT id FROM ${queue}`)).rows, [{ id: 0 }], `the jobs, ${lasting} ms after a delay of ${delay} ms`);
    }));
  },

  async 'values are exact, both ways'({ shared }) {
    const client = new Client(shared, { ...eager, readOwnWrites: true });
    const name = await newTable(client, '(id BIGINT PRIMARY KEY, n INTEGER, m DECIMAL(20,2), x TEXT, j JSON, l BIGINT[])');
    const id = 9007199254740993n;
    const row = { id, n: 5, m: '123456789012345678.90', x: `"12345678901234567890"\\ 1234567890123456`, j: { a: id, b: 1.5 }, l: [1n, null] };
    await client.table(name).insert([{ ...row, j: { a: id, b: 1.5 } }]);
    const { rows, columns } = await client.query(`SELECT * FROM ${name} WHERE id = $1`, { params: [id] });
    equal(rows, [row], 'the query');
    equal(columns[0], { name: 'id', type: 'BIGINT' }, 'the first column');
    for await (const event of client.subscribe(`SELECT * FROM ${name}`)) {
      equal(event.type === 'row' && event.row, row, 'the live query');
      break;
    }
  },

  async 'a live query goes on when its tokens expire'({ shared }) {
    const root = new Client(shared, eager);
    const name = await newTable(root, '(id BIGINT PRIMARY KEY)');
    await root.exec(`GRANT SUBSCRIBE ON ${name} TO authenticated`);
    /** @param {ClientOptions} options */
    const follow = async (options) => {
      let calls = 0;
      const token = async () => {
        calls++;
        const reply = await fetch(`${shared}/v1/auth/token`, { method: 'POST', body: '{"user": "guest", "ttl_seconds": 8}' });
        return (await reply.json()).token;
      };
      const client = new Client(shared, { ...eager, ...options, token });
      const seen = new Set();
      for await (const event of client.subscribe(`SELECT id FROM ${name}`)) {
        if (event.type === 'insert') {
          if (seen.has(event.row.id)) throw new Error(`${event.row.id} came twice`);
          seen.add(event.row.id);
        }
        if (calls > 3 && seen.size >= 10) return seen.size;
      }
      return 0;
    };
    let done = false;
    const both = Promise.all([follow({}), follow({ fetch: (...args) => fetch(...args) })]).finally(() => (done = true));
    for (let id = 0; !done; id++) {
      await root.table(name).insert([{ id }]);
      await new Promise((resolve) => setTimeout(resolve, 50)); // the load need not be higher
    }
    for (const n of await both) if (n < 10) throw new Error(`only ${n} rows came`);
  },

  async 'a live query does not wait for its new token'() {
    const events = { subscribed: '{"id":"q","columns":[]}', ready: '{}', expiring: '{"at":"2026-01-01T00:00:00Z"}', progress: '{}' };
    const body = Object.entries(events).map(([name, data]) => `event: ${name}\ndata: ${data}\n\n`).join('');
    let calls = 0;
    const client = new Client('http://played', {
      ...eager, fetch: async () => new Response(body), token: () => (calls++ === 0 ? 'first' : new Promise(() => undefined)),
    });
    for await (const event of client.subscribe('SELECT')) if (event.type === 'progress') break;
    equal(calls, 2, 'calls for a token');
  },

  async 'a Date is a day, and every number is kept'({ shared }) {
    const client = new Client(shared, { ...eager, readOwnWrites: true });
    const name = await newTable(client, '(id INTEGER PRIMARY KEY, day DATE, at TIMESTAMPTZ, d DOUBLE)');
    const day = new Date('2026-01-31');
    await client.table(name).insert([{ id: 1, day, at: day, d: NaN }, { id: 2, day, d: -Infinity }]);
    await client.exec(`INSERT INTO ${name} VALUES (3, $1, $1, $2)`, { params: [day, Infinity] });
    const at = '2026-01-31T00:00:00Z';
    const want = [[1, at, 'NaN'], [2, null, '-Infinity'], [3, at, 'Infinity']].map(([id, at, d]) => ({ id, day: '2026-01-31', at, d }));
    equal((await client.query(`SELECT * FROM ${name} ORDER BY id`)).rows, want, 'the rows');
    const error = await failure(client.table(name).insert({ id: 4, day: new Date('2026-01-30T23:00Z') }));
    equal([error.code, /time of day/.test(error.message)], ['invalid_value', true], 'midnight elsewhere');
  },

  async 'integers are numbers for who wants them'({ shared }) {
    const client = new Client(shared, { ...eager, integers: 'number' });
    const name = await newTable(client, '(id BIGINT PRIMARY KEY, l BIGINT[], d DOUBLE)');
    await client.table(name).insert({ id: 1, l: [2, null], d: 1e17 });
    const sql = `SELECT id, l, d FROM ${name}`;
    equal((await client.query(sql)).rows, [{ id: 1, l: [2, null], d: 1e17 }], 'the query');
    equal((await client.query(`SELECT sum(id) + 1 AS n, count(*) AS c FROM ${name}`)).rows, [{ n: 2, c: 1 }], 'a sum');
    await client.table(name).insert({ id: 9007199254740993n });
    equal((await failure(client.query(sql))).name, 'RangeError', 'a query for an integer that no number holds');
    equal((await failure(client.subscribe(`${sql} WHERE id > 1`)[Symbol.asyncIterator]().next())).name, 'RangeError', 'a live query');
    const { rows } = await new Client(shared, { ...eager, integers: 'bigint' }).query(`SELECT sum(n) AS n FROM (VALUES (1), (2)) t(n)`);
    equal([rows, stringify(rows)], [[{ n: 3n }], '[{"n":3}]'], 'a sum as bigint');
  },

  async 'a live query tells rows, then changes'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id BIGINT PRIMARY KEY, room TEXT)');
    const table = client.table(name);
    await table.insert([{ id: 1, room: 'a' }, { id: 2, room: 'b' }]);
    const steps = [
      { want: 'row 1', next: () => undefined },
      { want: 'ready', next: () => table.upsert({ id: 2, room: 'a' }) },
      { want: 'insert enter 2', next: () => table.patch({ id: 1, room: 'c' }) },
      { want: 'delete leave 1', next: () => table.delete({ id: 2 }) },
      { want: 'delete delete 2', next: () => undefined },
    ];
    for await (const event of client.subscribe(`SELECT id FROM ${name} WHERE room = $1`, { params: ['a'] })) {
      if (event.type === 'progress') continue;
      const { transition = '', row = {} } = /** @type {{ transition?: string, row?: Row }} */ (event);
      const step = steps.shift();
      equal([event.type, transition, row.id].filter(Boolean).join(' '), step?.want, 'the next event');
      await step?.next();
      if (steps.length === 0) break;
    }
  },

  async 'the changes of a result are told as a whole'() {
    const event = (/** @type {string} */ name, /** @type {string} */ id, /** @type {string} */ data) => `event: ${name}\n${id && `id: ${id}\n`}data: ${data}\n\n`;
    const subscribed = event('subscribed', '', '{"columns":[{"name":"n","type":"INTEGER"}]}');
    const row = '{"row":{"n":1},"index":0}';
    const connections = [
      // and its position is lost
      subscribed + event('ready', '1:5', '{}') + event('insert', '', row),
      subscribed + event('ready', '1:5', '{}') + event('insert', '', row) + event('progress', '1:8', '{}') + event('delete', '', row),
      subscribed + event('ready', '1:8', '{}') + event('progress', '1:9', '{}'),
    ];
    /** @type {unknown[]} */
    const asked = [];
    const client = new Client('http://played', {
      ...eager,
      fetch: async (_, init) => {
        asked.push(JSON.parse(String(init?.body)).from);
        return new Response(connections[asked.length - 1], { headers: { 'Content-Type': 'text/event-stream' } });
      },
    });
    const told = [];
    for await (const e of client.subscribe('SELECT')) {
      told.push([e.type, 'position' in e && e.position, 'index' in e && e.index]);
      if (told.length === 4) break;
    }
    equal(told, [['ready', '1:5', false], ['insert', '1:5', 0], ['progress', '1:8', false], ['progress', '1:9', false]], 'what was told');
    equal(asked, [undefined, '1:5', '1:8'], 'where it went on');
  },

  async 'a live query with a name goes on where it was acknowledged'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id INTEGER PRIMARY KEY)');
    for (const id of [1, 2]) {
      const live = client.subscribe(`SELECT * FROM ${name}`, { name });
      for await (const event of live) {
        if (event.type === 'ready') await client.table(name).insert({ id });
        if (event.type !== 'insert') continue;
        equal(event.row.id, id, 'the row');
        await live.acknowledge(event.position);
        break;
      }
    }
  },

  async 'refusals say why'({ shared }) {
    const client = new Client(shared, eager);
    const error = await failure(client.exec('SELECT 1; SELECT * FROM nowhere'));
    equal([error instanceof KalamError, error.code, error.sqlstate, error.statement, error.results.length], [true, 'unknown_table', '42P01', 2, 1], 'a statement');
    const live = await failure(client.subscribe('SELECT * FROM nowhere')[Symbol.asyncIterator]().next());
    equal([live.code, live.status], ['unknown_table', 404], 'a live query');
  },

  async 'a write whose answer is lost is applied once'({ shared }) {
    let sent = 0;
    /** @type {typeof fetch} */
    const forgetful = async (input, init) => {
      const response = await fetch(input, init);
      if (String(input).includes('/rows') && sent++ < 2) throw new TypeError('the connection broke before the answer');
      return response;
    };
    const client = new Client(shared, { ...eager, fetch: forgetful });
    const name = await newTable(client, '(id BIGINT PRIMARY KEY)');
    const written = await client.table(name).insert({ id: 1 });
    equal([written.rowCount, sent], [1, 3], 'rows and attempts');
  },

  async 'changes with one position are told whole, and once'() {
    /** @param {string} event @param {string} id @param {object} data */
    const frame = (event, id, data) => `event: ${event}\n${id && `id: ${id}\n`}data: ${JSON.stringify(data)}\n\n`;
    const start = frame('subscribed', '', { columns: [{ name: 'n', type: 'BIGINT' }] }) + frame('ready', '1:5', {});
    const changes = frame('delete', '', { row: { n: 1 }, index: 0 }) + frame('insert', '', { row: { n: 2 }, index: 0 });
    const bodies = [start + changes, start + changes + frame('progress', '1:7', {})];
    const client = new Client('http://played', { ...eager, fetch: async () => new Response(bodies.shift()) });
    const live = client.subscribe('SELECT');
    const got = [];
    while (got.length < 4) {
      for await (const event of live) {
        got.push(`${event.type} ${live.position}`);
        break;
      }
    }
    equal(got, ['ready 1:5', 'delete 1:5', 'insert 1:5', 'progress 1:7'], 'what was told');
  },

  async 'the user in an address signs in'() {
    /** @type {unknown[]} */
    const sent = [];
    /** @type {typeof fetch} */
    const record = async (address, init) => {
      sent.push(address, new Headers(init?.headers).get('authorization'));
      return new Response('{}');
    };
    await new Client('http://ann:s%C3%A9cret@played/path/', { fetch: record }).health();
    await new Client('http://ann:other@played', { fetch: record, token: 'x' }).health();
    equal(sent, ['http://played/path/health', 'Basic YW5uOnPDqWNyZXQ=', 'http://played/health', 'Bearer x'], 'requests');
  },

  async 'where WebSockets are blocked live queries come on streams'({ rig }) {
    const client = new Client(`${rig}/plain/shared`, eager);
    const name = await newTable(client, '(id INTEGER PRIMARY KEY)');
    for await (const event of client.subscribe(`SELECT * FROM ${name}`)) {
      if (event.type === 'ready') await client.table(name).insert({ id: 1 });
      if (event.type === 'insert') break;
    }
  },

  async 'a slow loop holds up nobody, and gets everything'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id INTEGER PRIMARY KEY, body TEXT) WITH (partitions = 1)');
    const total = 5000;
    const read = async (/** @type {() => Promise<unknown>} */ pause) => {
      let next = 0;
      for await (const event of client.subscribe(`SELECT * FROM ${name}`)) {
        if (event.type === 'ready') await pause();
        if (event.type === 'insert') equal(event.row.id, next++, 'the next row');
        if (next === total) return;
      }
    };
    let wake = () => {};
    let paused = () => {};
    const slow = read(() => new Promise((resolve) => {
      wake = () => resolve(undefined);
      paused();
    }));
    // The slow query must be ready before the first insert, or it would get initial rows.
    await Promise.race([slow, new Promise((resolve) => (paused = () => resolve(undefined)))]);
    await read(async () => {
      for (let id = 0; id < total; id += 500) {
        await client.table(name).insert(Array.from({ length: 500 }, (_, i) => ({ id: id + i, body: 'x'.repeat(1000) })));
      }
    });
    wake();
    await slow;
  },

  async 'the server is granted credit for what a loop has taken'() {
    let granted = 0;
    const feed = new Feed((credit) => (granted += credit));
    granted += feed.credit;
    for (const [size, bound] of /** @type {const} */ ([[10, 2048], [1 << 19, 32], [1000, 1048]])) {
      for (let round = 0; round < 20; round++) {
        const waiting = granted;
        for (; granted > 0; granted--) feed.add({ event: 'insert', id: '', data: waiting }, size);
        for (let n = 0; n < waiting; n++) equal(feed.take()?.data, waiting, 'a frame');
        if (granted < 1) throw new Error('the live query stands still');
        if (round > 8 && granted > bound) throw new Error(`${granted} frames of ${size} characters may come`);
      }
    }
  },

  async 'a connection on which nothing comes any more is left'() {
    /** @type {string[]} */
    const sent = [];
    const dead = /** @type {any} */ ({ send: (/** @type {string} */ text) => sent.push(JSON.parse(text).type), close: () => sent.push('closed') });
    let tick = () => {};
    const { setInterval } = globalThis;
    globalThis.setInterval = /** @type {any} */ ((/** @type {() => void} */ f) => void (tick = f));
    const socket = new Socket(dead);
    globalThis.setInterval = setInterval;
    const next = failure(socket.subscribe('{}', new AbortController().signal).next());
    tick();
    dead.onmessage({ data: '{"id":"ping","status":200,"body":{}}' });
    for (let n = 0; n < 3; n++) tick();
    equal([(await next).message, sent, socket.free], ['the server was silent for too long', ['subscribe', 'ping', 'ping', 'ping', 'closed'], false], 'the end');
  },

  async 'who cannot reach the server is told, and soon'({ rig }) {
    const address = await (await fetch(`${rig}/servers/away`)).text();
    await steer(`${rig}/servers/away/kill`);
    const { warn } = console;
    /** @type {string[]} */
    const told = [];
    console.warn = (text) => told.push(text);
    try {
      let took = Infinity;
      let lines = 0;
      // A long stall can postpone the failure, or skip the retries during which the warning is due.
      for (let attempt = 0; attempt < 3 && (took > 20_000 || lines === 0); attempt++) {
        told.length = 0;
        const began = performance.now();
        const client = new Client(address, { backoff: { first: 1, longest: 100 } });
        await failure(client.query('SELECT 1'));
        took = performance.now() - began;
        lines = told.filter((text) => text.includes(address)).length;
      }
      if (took > 20_000) throw new Error(`the query failed after ${took} ms`);
      equal(lines, 1, 'lines on the console');
    } finally {
      console.warn = warn;
    }
  },

  async 'a signal and close end the loop'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id BIGINT PRIMARY KEY)');
    const abort = new AbortController();
    const error = await failure((async () => {
      for await (const event of client.subscribe(`SELECT * FROM ${name}`, { signal: abort.signal })) {
        if (event.type === 'ready') setTimeout(() => abort.abort(new Error('enough')), 1);
      }
    })());
    equal(error.message, 'enough', 'the signal');
    const live = client.subscribe(`SELECT * FROM ${name}`);
    for await (const event of live) {
      if (event.type === 'ready') setTimeout(() => live.close(), 1);
    }
  },

  async 'rows go on after a restart, without loss or doubles'({ rig }) {
    const url = await (await fetch(`${rig}/servers/js`)).text();
    const client = new Client(url, eager);
    const name = await newTable(client, '(id BIGINT PRIMARY KEY, n INTEGER)');
    await steer(`${rig}/servers/js/cut?bytes=5000&seed=1`);
    const total = 300;
    /** @type {number[]} */
    const seen = [];
    let writing = Promise.resolve();
    for await (const event of client.subscribe(`SELECT * FROM ${name}`)) {
      if (event.type === 'ready') {
        writing = (async () => {
          for (let id = 0; id < total; id++) {
            await client.table(name).insert({ id, n: id });
            if (id % 100 === 50) steer(`${rig}/servers/js/kill`).then(() => steer(`${rig}/servers/js/start`));
          }
        })();
      }
      if (event.type === 'insert') seen.push(Number(event.row.id));
      if (seen.length === total) break;
    }
    await writing;
    equal(seen, Array.from({ length: total }, (_, id) => id), 'what was told');
  },
};

/** @param {string} url */
export async function steer(url) {
  const response = await fetch(url, { method: 'POST' });
  if (!response.ok) throw new Error(await response.text());
}
