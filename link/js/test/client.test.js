import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import test from 'node:test';
import { promisify } from 'node:util';

import { Client } from '../index.js';
import { newTable } from './suite.js';

const { LINKTEST_RIG: rig, KALAM_URL: shared } = process.env;
if (!rig || !shared) throw new Error('LINKTEST_RIG and KALAM_URL say where the servers are: go test ./test/linktest -run JavaScript sets them');

Reflect.deleteProperty(globalThis, 'crypto'); // Node 18 has none, and the client must do without
const tests = {};
for (const file of ['suite', 'faults', 'live', 'auth', 'writer']) Object.assign(tests, (await import(`./${file}.js`)).tests);

const timeout = 480_000; // names a test that hangs before test/linktest kills the process
test('client', { concurrency: true }, (t) => Promise.all(Object.entries(tests).map(([name, run]) => t.test(name, { timeout }, () => run({ rig, shared })))));

test('Node stores the rows of an unclosed writer before it exits', { timeout }, async () => {
  const client = new Client(shared);
  const name = await newTable(client, '(id INT PRIMARY KEY)');
  const program = `import { Client } from '${new URL('../index.js', import.meta.url)}';
    const writer = new Client('${shared}').table('${name}').writer({ linger: 50 });
    for (const id of [1, 2, 2]) writer.append({ id });`;
  const { stderr } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
  assert.match(stderr, /rows stored: 2\): duplicate_key/);
  assert.equal((await client.query(`FROM ${name}`)).rowCount, 2);
});

test('rows whose connection is refused are not uncertain', { timeout }, async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address());
  await once(server.close(), 'close');
  const writer = new Client(`http://127.0.0.1:${port}`, { patience: 0 }).table('t').writer();
  void writer.append({ id: 1 });
  await assert.rejects(writer.close(), { name: 'WriterError', uncertain: 0 });
});
