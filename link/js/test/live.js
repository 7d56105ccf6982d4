// Tests of live results as lists of rows.

import { Client } from '../index.js';
import { RowList } from '../rowlist.js';
import { gateway, tokenOf } from './faults.js';
import { eager, equal, failure, newTable } from './suite.js';

/** @import { World } from './suite.js' */
/** @import { LiveRows, Snapshot } from '../index.js' */

/**
 * Waits for a snapshot of a result that has another listener.
 * @param {LiveRows<any>} live
 * @param {(snapshot: Snapshot<any>) => unknown} condition
 * @returns {Promise<Snapshot<any>>}
 */
function until(live, condition = ({ status }) => status === 'live') {
  let stop = () => {};
  return new Promise((resolve) => (stop = live.subscribe((snapshot) => condition(snapshot) && resolve(snapshot)))).finally(() => stop());
}

/**
 * Runs a test while the results have a listener.
 * @param {LiveRows<any>[]} results
 * @param {() => void} listener
 * @param {() => Promise<void>} test
 */
async function watching(results, listener, test) {
  const stops = results.map((live) => live.subscribe(listener));
  await test().finally(() => stops.forEach((stop) => stop()));
}

/** @param {LiveRows<any>} live */
const ids = (live) => live.snapshot.rows.map((row) => row.id).join();

/** @type {Record<string, (world: World) => Promise<void>>} */
export const tests = {
  async 'live results never show half a transaction, also across an outage'({ rig, shared }) {
    const root = new Client(shared, eager);
    const [a, b] = [await newTable(root, '(id INT PRIMARY KEY, n INT)'), await newTable(root, '(id INT PRIMARY KEY, n INT)')];
    await root.exec(`INSERT INTO ${a} VALUES (0, 0), (1, 0), (2, 0); INSERT INTO ${b} FROM ${a}`);
    const client = new Client(await gateway(rig, 'together', 'up'), { ...eager, onRetry() {} });
    const plain = client.live(`SELECT n FROM ${a}`); // has equal rows
    const all = [plain, client.live(`SELECT sum(n) AS n FROM ${b}`), client.live(`SELECT n FROM ${b} ORDER BY n LIMIT 5`)];
    all.push(client.live(`SELECT 2 * a.n - b.n AS n FROM ${a} a JOIN ${b} b USING (id)`));
    const sums = () => all.filter((live) => live.snapshot.status !== 'loading').map((live) => live.snapshot.rows.reduce((sum, row) => sum + Number(row.n), 0));
    const write = () => Promise.all(Array.from({ length: 30 }, (_, i) =>
      root.exec(`BEGIN; UPDATE ${a} SET n = n + 1 WHERE id <> $1; UPDATE ${b} SET n = n + 2 WHERE id = $1; COMMIT`, { params: [i % 3] })));
    /** @type {number[][]} */
    const seen = [];
    await watching(all, () => seen.push(sums()), async () => {
      await Promise.all([write(), ...all.map((live) => until(live))]);
      await gateway(rig, 'together', 'down');
      equal((await until(plain, ({ status }) => status === 'reconnecting')).rows.length, 3, 'the rows during the outage');
      await Promise.all([write(), gateway(rig, 'together', 'up')]);
      await until(plain, () => sums()[0] === 120);
      equal(plain.snapshot.rows, [{ n: 40 }, { n: 40 }, { n: 40 }], 'the rows');
      equal(seen.filter((state) => new Set(state).size > 1), [], 'inconsistent states');
    });
  },

  async 'optimistic writes appear once, and are confirmed or rolled back'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id INT PRIMARY KEY)');
    const table = client.table(name);
    const live = client.live(`SELECT id FROM ${name} WHERE id < 10`);
    /** @type {string[]} */
    const seen = [];
    const add = (/** @type {Promise<unknown>} */ write) => live.optimistic((rows) => [...rows, { id: 'new' }], write);
    const confirmed = () => until(live, () => !ids(live).includes('new'));
    const insert = async (/** @type {Promise<unknown>} */ write, /** @type {string} */ want) => {
      const [began, before] = [performance.now(), ids(live)];
      await add(write);
      await until(live, () => ids(live) === want);
      // On a stalled machine, the client withdraws the write after five seconds.
      if (performance.now() - began >= 5000 && seen.at(-2) === before) seen.splice(-2, 1);
    };
    const late = (/** @type {unknown} */ reply) => new Promise((resolve) => setTimeout(resolve, 200, reply));
    await watching([live], () => seen.at(-1) === ids(live) || seen.push(ids(live)), async () => {
      await until(live);
      await insert(table.insert({ id: 1 }).then(late), '1');
      equal((await failure(add(table.insert({ id: 1 })))).code, 'duplicate_key', 'the error');
      await insert(new Client(shared, eager).table(name).insert({ id: 2 }).then(() => ({ position: '12:30' })), '1,2');
      await add(table.insert({ id: 10 })).then(confirmed);
      equal(seen, ['', 'new', '1', '1,new', '1', '1,new', '1,2', '1,2,new', '1,2'], 'the states');
      void add(new Promise(() => {}));
      await table.insert({ id: 3 }).then(confirmed);
      equal(ids(live), '1,2,3', 'after a write without a response');
    });
  },

  async 'optimistic changes outlast an upload'({ shared }) {
    const root = new Client(shared, eager);
    const name = await newTable(root, '(id INT PRIMARY KEY, body TEXT)');
    let release = () => {};
    const released = new Promise((resolve) => (release = () => resolve(null)));
    const client = new Client(shared, { ...eager, fetch: async (url, init) => {
      if (String(url).includes('/rows')) await released;
      return fetch(url, init);
    } });
    const [table, live] = [client.table(name), client.live(`SELECT id FROM ${name} ORDER BY id LIMIT 9`)];
    const add = (/** @type {string} */ id, /** @type {Promise<unknown>} */ write) => void live.optimistic((rows) => [...rows, { id }], write);
    const after = (/** @type {number} */ id) => root.table(name).insert({ id }).then(() => until(live, () => ids(live).includes(`${id}`)));
    await watching([live], () => {}, async () => {
      await until(live);
      const upload = table.insert({ id: 3, body: 'x'.repeat(300_000) });
      add('own', table.insert({ id: 4 }));
      await after(1);
      add('derived', client.query(`INSERT INTO ${name} VALUES (5, '')`).then((result) => result));
      add('large', upload);
      await after(2);
      equal(ids(live), '1,2,own,derived,large', 'during the upload');
      release();
      await until(live, () => ids(live) === '1,2,3,4,5');
    }).finally(release);
  },

  async 'a live result recovers when its view is created again'({ shared }) {
    const root = new Client(shared, eager);
    const name = await newTable(root, '(id INT PRIMARY KEY)');
    const create = (/** @type {number} */ id) =>
      root.exec(`CREATE MATERIALIZED VIEW ${name}_v AS SELECT id FROM ${name} WHERE id = ${id}; GRANT SELECT, SUBSCRIBE ON ${name}_v TO authenticated`);
    await root.table(name).insert([{ id: 1 }, { id: 2 }]);
    const live = new Client(shared, { ...eager, token: await tokenOf(shared, 'reader') }).live(`SELECT id FROM ${name}_v`);
    await watching([live], () => {}, async () => {
      for (const id of [1, 2]) {
        equal((await until(live, ({ status }) => status === 'error')).rows, [], 'without the view');
        await create(id);
        equal((await until(live, ({ rows }) => rows.length)).rows, [{ id }], 'with the view');
        await root.exec(`DROP MATERIALIZED VIEW ${name}_v CASCADE`);
      }
    });
  },

  async 'a live result recovers after its user has had no grant at all'({ shared }) {
    const name = await newTable(new Client(shared, eager), '(id INT PRIMARY KEY)');
    const refusals = [new Response('{"error": {"code": "forbidden", "message": ""}}', { status: 403 })];
    const live = new Client(shared, { ...eager, fetch: async (url, init) => refusals.shift() ?? fetch(url, init) }).live(`SELECT id FROM ${name}`);
    await until(live);
    equal(refusals.length, 0, 'unused refusals');
  },

  async 'previous rows are not shown to another user'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id INT PRIMARY KEY)');
    await client.table(name).insert({ id: 1 });
    const previous = client.live(`SELECT id FROM ${name}`);
    await watching([previous], () => {}, async () => {
      await until(previous);
      const next = client.live(`SELECT id FROM ${name} WHERE id > 1`, { previous });
      equal([next.snapshot.status, ids(next)], ['loading', '1'], 'while loading');
      client.setToken(await tokenOf(shared, 'stranger'));
      equal((await until(next, () => true)).rows, [], 'after the change of user');
    });
  },

  async 'results that share an optimistic write are rolled back together'({ shared }) {
    const client = new Client(shared, eager);
    const sql = `SELECT id FROM ${await newTable(client, '(id INT PRIMARY KEY)')}`;
    const both = [client.live(sql), client.live(sql)];
    const seen = new Set();
    await watching(both, () => seen.add(both.map(ids).join('|')), async () => {
      const write = client.exec('nonsense');
      for (const live of both) void live.optimistic(() => [{ id: 1 }], write);
      await failure(write);
      equal([seen.has('1|1'), seen.has('|1'), both.map(ids)], [true, false, ['', '']], 'the states');
    });
  },

  async 'a query that makes the set too large fails alone'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id INT PRIMARY KEY)');
    const live = client.live(`SELECT id FROM ${name}`);
    await watching([live], () => {}, async () => {
      await until(live);
      const many = Array.from({ length: 1000 }, () => client.live(`SELECT id FROM ${name}`));
      await watching(many, () => {}, async () => void (await Promise.all(many.map((one) => until(one, ({ status }) => status === 'error')))));
      await client.table(name).insert({ id: 1 });
      equal((await until(live, ({ rows, status }) => rows.length || status === 'error')).rows, [{ id: 1 }], 'the rows');
    });
  },

  async 'a live result pages backward and keeps earlier pages current'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id INT PRIMARY KEY)');
    await client.exec(`INSERT INTO ${name} FROM range(5)`);
    const live = client.live(`SELECT id FROM ${name} ORDER BY id DESC;`, { pageSize: 2, reverse: true });
    await watching([live], () => {}, async () => {
      equal([(await until(live)).hasMore, ids(live)], [true, '3,4'], 'the first page');
      await Promise.all([live.loadMore(), live.loadMore()]);
      equal(ids(live), '1,2,3,4', 'two pages');
      await client.table(name).delete({ id: 1 });
      await until(live, ({ hasMore }) => !hasMore);
      equal(ids(live), '0,2,3,4', 'after a delete');
    });
  },

  async 'a live join pages, confirms optimistic writes, and resumes with a difference or a reset'({ rig, shared }) {
    const root = new Client(shared, eager);
    const [posts, people] = [await newTable(root, '(id INT PRIMARY KEY, author INT)'), await newTable(root, '(id INT PRIMARY KEY, name TEXT)')];
    await root.exec(`INSERT INTO ${posts} SELECT range, 7 FROM range(5); INSERT INTO ${people} VALUES (7, 'a')`);
    const client = new Client(await gateway(rig, 'joined', 'up'), { ...eager, onRetry() {} });
    const from = `FROM ${posts} p JOIN ${people} a ON a.id = p.author`;
    const paged = client.live(`SELECT p.id, a.id, a.name ${from} ORDER BY p.id DESC`, { pageSize: 2, reverse: true });
    const repeated = client.live(`SELECT json_object('name', name) AS author ${from}`);
    const seen = new Set();
    await watching([paged, repeated], () => seen.add(ids(paged)), async () => {
      await Promise.all([until(paged), until(repeated)]);
      await paged.loadMore();
      await paged.optimistic((rows) => [...rows, { id: 'new' }], client.table(posts).insert({ id: 5, author: 7 }));
      await until(paged, () => ids(paged) === '2,3,4,5');
      equal([...seen], ['', '3,4', '1,2,3,4', '1,2,3,4,new', '2,3,4,5'], 'the states');
      // The server forgets earlier results when a table is altered.
      for (const [name, also] of [['b', ''], ['c', `ALTER TABLE ${people} ADD age INT`]]) {
        await gateway(rig, 'joined', 'down');
        await until(paged, ({ status }) => status === 'reconnecting');
        await root.exec(`DELETE FROM ${posts} WHERE id < 4; UPDATE ${people} SET name = '${name}'; ${also}`);
        await gateway(rig, 'joined', 'up');
        equal((await until(paged)).rows, [{ id: 4, id_1: 7, name }, { id: 5, id_1: 7, name }], 'the pages');
        equal(repeated.snapshot.rows, [{ author: { name } }, { author: { name } }], 'the equal rows');
      }
    });
  },

  async 'a live result advances while others come and go, and follows a widened column'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(id INT PRIMARY KEY, n INT)');
    await client.table(name).insert({ id: 1, n: 1 });
    const [live, last] = [client.live(`SELECT n FROM ${name}`), client.live(`SELECT n FROM ${name}`, { lastRows: 1 })];
    const churn = setInterval(() => client.live(`SELECT id FROM ${name}`).subscribe(() => {})(), 1);
    await watching([live, last], () => {}, async () => {
      await until(live);
      await client.exec(`ALTER TABLE ${name} ALTER n TYPE BIGINT; INSERT INTO ${name} VALUES (2, 2)`);
      const { rows } = await until(live, ({ rows, columns }) => rows.length === 2 && columns[0]?.type === 'BIGINT');
      equal([rows.map((row) => row.n).sort(), rows.every(Object.isFrozen)], [[1n, 2n], true], 'the rows');
      await until(last, ({ error }) => error?.message.includes('only for streams'));
    }).finally(() => clearInterval(churn));
  },

  async 'a failed live result leaves the others running, and another user starts over'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, `(id INT) WITH (type = 'stream', partitions = 1)`);
    const [good, bad] = [client.live(`SELECT id FROM ${name}`, { lastRows: 2 }), client.live(`SELECT nothing FROM ${name}`)];
    await watching([good, bad], () => {}, async () => {
      await until(bad, ({ status }) => status === 'error');
      await until(good);
      await client.table(name).insert([{ id: 1 }, { id: 2 }, { id: 3 }]);
      await until(good, () => ids(good) === '2,3');
      client.setToken(await tokenOf(shared, 'stranger'));
      equal([good.snapshot.status, ids(good)], ['loading', ''], 'after the change of user');
      await until(good, ({ status }) => status === 'error');
      client.setToken(null);
      await until(good, () => ids(good) === '2,3');
    });
  },

  async 'an update that keeps its index moves no other row'() {
    const list = new RowList({ sql: '' }, undefined);
    /** @type {(event: string, ...all: object[]) => void} */
    const apply = (event, ...all) => list.advance(all.map((data) => ({ event, id: '', data })), '1:1');
    apply('row', ...[1, 2, 3].map((n, index) => ({ index, row: { n } })));
    const before = list.rows;
    const { splice } = Array.prototype;
    Reflect.set(Array.prototype, 'splice', () => {
      throw new Error('the later rows are moved');
    });
    try { // is synchronous, so no other test sees the replacement
      apply('update', { index: 0, new: { n: 4 } }, { index: 1, old_index: 1, new: { n: 5 } });
    } finally {
      Reflect.set(Array.prototype, 'splice', splice);
    }
    const updated = list.rows;
    apply('update', { index: 2, old_index: 0, new: { n: 6 } });
    equal([before, updated, list.rows].map((rows) => rows.map(({ n }) => n).join()), ['1,2,3', '4,5,3', '5,3,6'], 'the rows');
  },

  async 'the dialect of a live query decides how integers divide'({ shared }) {
    const client = new Client(shared, eager);
    const name = await newTable(client, '(n INT PRIMARY KEY)');
    await client.table(name).insert({ n: 7 });
    const sql = `SELECT n / 2 AS id FROM ${name}`;
    const results = [client.live(sql), client.live(sql, { dialect: 'postgres' })];
    await watching(results, () => {}, async () => {
      await Promise.all(results.map((live) => until(live)));
      equal(results.map(ids), ['3.5', '3'], 'the live rows');
    });
    const initial = [];
    for await (const event of client.subscribe(sql, { dialect: 'postgres' })) {
      if (event.type === 'row') initial.push(event.row);
      if (event.type === 'ready') break;
    }
    equal(initial, [{ id: 3 }], 'the initial rows');
  },
};
