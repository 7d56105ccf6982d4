// The tests of client.auth. Their server has sign-up enabled and a password for root.

import { Client } from '../index.js';
import { eager, equal, failure, newTable } from './suite.js';

/** @import { ClientOptions } from '../index.js' */
/** @import { World } from './suite.js' */

const password = 'correct horse';
let users = 0;

/** @param {World} world */
async function setUp({ rig }) {
  const url = await (await fetch(`${rig}/servers/sessions`)).text();
  const root = new Client(url.replace('://', '://root:secret@'), eager);
  await root.exec('CREATE ROLE IF NOT EXISTS member');
  // A sign-in that is repeated after a timeout can leave an unused session, which tests would count.
  const connect = (/** @type {ClientOptions} */ options = {}) => new Client(url, { ...eager, timeout: eager.patience, ...options });
  return { root, connect, name: `u${Date.now().toString(36)}.${++users}@example.com` };
}

/** @param {Client} client */
async function whoAmI(client) {
  return (await client.query('SELECT current_user_id() AS name')).rows[0]?.name;
}

/**
 * @param {Client} client
 * @param {string | null} user
 */
function becomes(client, user) {
  return new Promise((resolve) => client.auth.subscribe((now) => now === user && resolve(now)));
}

function memoryStorage() {
  /** @type {Map<string, string>} */
  const items = new Map();
  return { items, getItem: (/** @type {string} */ key) => items.get(key) ?? null, setItem: items.set.bind(items), removeItem: items.delete.bind(items) };
}

/** @type {Record<string, (world: World) => Promise<void>>} */
export const tests = {
  async 'a user signs up, out and in'(world) {
    const { connect, name } = await setUp(world);
    const client = connect();
    /** @type {unknown[]} */
    const seen = [];
    client.auth.subscribe((user) => seen.push(user));
    equal(await client.auth.signUp(name.toUpperCase(), password), name, 'the name');
    equal((await failure(client.auth.signUp(name, password))).code, 'duplicate_role', 'a second sign-up');
    equal((await failure(client.auth.signIn(name, 'wrong'))).code, 'unauthorized', 'a wrong password');
    equal(await whoAmI(client), name, 'the user after the failures');
    const overtaken = failure(client.auth.signIn(name, password));
    await client.auth.signOut();
    equal((await overtaken).code, 'user_changed', 'a sign-in before a sign-out');
    equal((await failure(whoAmI(client))).code, 'unauthorized', 'after the sign-out');
    await client.auth.signIn(name, password);
    client.setToken(null);
    equal(seen, [null, name, null, name, null], 'the notifications');
  },

  async 'lost replies neither fail a sign-up or password change nor end a session'(world) {
    const { connect, name } = await setUp(world);
    const lost = new Set();
    const client = connect({
      async fetch(url, init) {
        const response = await fetch(url, init);
        if (lost.has(url)) return response;
        lost.add(url);
        throw new TypeError('the reply was lost');
      },
    });
    await client.auth.signUp(name, password);
    await client.auth.changePassword(password, 'battery staple');
    await client.auth.refresh();
    equal(await whoAmI(client), name, 'the user');
    await client.auth.signIn(name, 'battery staple');
    await client.auth.signOut();
  },

  async 'a session ends after setToken, and after a failed sign-out is repeated'(world) {
    const { root, connect, name } = await setUp(world);
    const storage = memoryStorage();
    const client = connect({ storage });
    await client.auth.signUp(name, password);
    client.setToken(null);
    equal((await whoAmI(client).catch(String)) === 'root', false, 'root without a token');
    equal(connect({ storage }).auth.user, null, 'the user after a reload');
    await client.auth.signIn(name, password);
    await failure(client.auth.signOut({ signal: AbortSignal.abort() }));
    await client.auth.signOut();
    equal((await root.query('SELECT id FROM system.tokens WHERE owner = $1', { params: [name] })).rows, [], 'the sessions');
  },

  async 'the clients of a page share a sign-out, which survives a reload'(world) {
    const { root, connect, name } = await setUp(world);
    const storage = memoryStorage();
    const [first, offline] = [connect({ storage }), connect({ storage, fetch: () => Promise.reject(new TypeError('offline')) })];
    await first.auth.signUp(name, password);
    equal(offline.auth.user, name, 'the user of the second client');
    await failure(offline.auth.signOut({ signal: AbortSignal.abort() }));
    equal(first.auth.user, null, 'the user of the first client');
    await connect({ storage: { ...storage } }).auth.signOut();
    const { rows } = await root.query('SELECT id FROM system.tokens WHERE owner = $1', { params: [name] });
    equal([rows, storage.items.size], [[], 0], 'the sessions and the storage');
  },

  async 'writes and live queries continue when the same user signs in again'(world) {
    const { root, connect, name } = await setUp(world);
    const table = await newTable(root, '(id BIGINT PRIMARY KEY)');
    await root.exec(`GRANT SUBSCRIBE, INSERT ON ${table} TO member`);
    const storage = memoryStorage();
    /** @type {(value?: unknown) => void} */
    let release = () => undefined;
    const oldSessionEnded = new Promise((resolve) => (release = resolve));
    const client = connect({
      storage,
      async fetch(url, init) {
        if (String(init?.body).includes('INSERT')) await oldSessionEnded;
        const response = await fetch(url, init);
        if (String(url).endsWith('/signout')) release();
        return response;
      },
    });
    await client.auth.signUp(name, password);
    const otherTab = connect({ storage: { ...storage } });
    let written = false;
    for await (const { type } of client.subscribe(`SELECT * FROM ${table}`)) {
      equal(type === 'reset', false, 'a reset');
      if (type === 'insert') break;
      if (type !== 'ready' || written) continue;
      await Promise.all([client.exec(`INSERT INTO ${table} VALUES (1)`), client.auth.signIn(name, password)]);
      written = true;
    }
    equal(await whoAmI(otherTab), name, 'the user of a client with the old session');
  },

  async 'a full storage does not keep the previous user'(world) {
    const { connect, name } = await setUp(world);
    const storage = memoryStorage();
    const client = connect({ storage });
    await client.auth.signUp(name, password);
    storage.setItem = () => {
      throw new RangeError('full');
    };
    await client.auth.signUp(`${name}x`, password);
    equal([client.auth.user, storage.items.size], [`${name}x`, 0], 'the user and the storage');
  },

  async 'a session that a full storage displaces is ended'(world) {
    const { root, connect, name } = await setUp(world);
    const storage = { ...memoryStorage(), setItem: () => JSON.parse('full') };
    const [first, second] = [connect({ storage }), connect({ storage })];
    await first.auth.signUp(name, password);
    await second.auth.signIn(name, password);
    await Promise.all([first.auth.signOut(), second.auth.signOut()]);
    equal((await root.query('SELECT id FROM system.tokens WHERE owner = $1', { params: [name] })).rows, [], 'the sessions');
  },

  async 'an asynchronous storage is rejected'({ shared }) {
    const storage = { ...memoryStorage(), getItem: async () => null };
    // @ts-expect-error: getItem returns a promise
    const result = await Promise.resolve().then(() => new Client(shared, { storage })).catch(String);
    equal(String(result).includes('must be synchronous'), true, 'the error');
  },

  async 'clients share a stored session'(world) {
    const { connect, name } = await setUp(world);
    const storage = memoryStorage();
    const first = connect({ storage });
    await first.auth.signUp(name, password);
    const second = connect({ storage: { ...storage } });
    equal([second.auth.user, await whoAmI(second)], [name, name], 'after a reload');
    await Promise.all([first.auth.refresh(), second.auth.refresh()]);
    await first.auth.signOut();
    equal((await failure(second.auth.refresh())).code, 'unauthorized', 'a refresh after the sign-out');
    equal([second.auth.user, storage.items.size], [null, 0], 'the other client');
    if (!globalThis.document) return;
    // A frame's writes to the storage raise the same events as those of another tab.
    const frame = document.documentElement.appendChild(document.createElement('iframe'));
    const [here, there] = [connect({ storage: localStorage }), connect({ storage: frame.contentWindow?.localStorage })];
    await there.auth.signIn(name, password);
    await becomes(here, name);
    await there.auth.signOut();
    await becomes(here, null);
    frame.remove();
  },

  async 'a signed-out client is not root on a server without a password'({ shared }) {
    const result = await whoAmI(new Client(shared, { ...eager, storage: memoryStorage() })).catch((error) => error.code);
    equal(result, 'unauthorized', 'the result');
  },

  async 'a live query survives a refresh and ends with its session'(world) {
    const { root, connect, name } = await setUp(world);
    const table = await newTable(root, '(id BIGINT PRIMARY KEY)');
    await root.exec(`GRANT SUBSCRIBE, INSERT ON ${table} TO member`);
    const client = connect();
    await client.auth.signUp(name, password);
    /** @type {string[]} */
    const seen = [];
    const follow = async () => {
      for await (const { type } of client.subscribe(`SELECT * FROM ${table}`)) {
        if (type !== 'progress') seen.push(type);
        if (type === 'ready') await client.auth.refresh().then(() => client.table(table).insert({ id: 1 }));
        if (type === 'insert') await root.exec(`ALTER USER "${name}" PASSWORD 'another one'`);
      }
    };
    equal((await failure(follow())).code, 'unauthorized', 'the end');
    equal([seen, client.auth.user], [['ready', 'insert', 'reset'], null], 'the events and the user');
  },
};
