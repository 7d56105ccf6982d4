import assert from 'node:assert/strict';
import { execSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { Client } from '../../link/js/index.js';
import { click, scenario, shows, signUp, submit } from './rig.js';

process.env.EXAMPLES = resolve('../../examples');
const example = (name) => [`exec "$EXAMPLES/run" ${name}`, /Open http:\/\/(\S+)\/ /];

scenario('chat', async ({ start, visit }) => {
  assert.ok(readFileSync('../../examples/chat/public/app.js', 'utf8').split('\n').filter(Boolean).length <= 100);
  const server = await start(...example('chat'));
  const [ann, bob] = [await signUp(await visit(), 'ann'), await signUp(await visit(), 'bob')];
  await submit(ann, { 'New room': 'design' }, 'Create');
  await submit(ann, { Message: '<i>first</i>' }, 'Send');
  await submit(ann, { Message: 'second' }, 'Send');
  await submit(ann, { Colleague: 'eve' }, 'Invite');
  await shows(ann, 'eve has not signed up.');
  await submit(ann, { Colleague: 'bob' }, 'Invite');
  await click(bob, 'design (2)');
  await shows(ann, 'bob');
  assert.equal(await ann.locator('#error').textContent(), '');
  await shows(bob, 'design');
  await shows(bob, 'ann: <i>first</i>');
  await submit(ann, { 'Your name': 'Ann Lee' }, 'Rename');
  await shows(bob, 'ann (Ann Lee): second');
  const typing = setInterval(() => bob.getByLabel('Message').press('a').catch(() => {}), 200);
  await shows(ann, 'bob is typing…').finally(() => clearInterval(typing));
  await shows(ann, 'bob is typing…', 'hidden');

  const eve = new Client(server.url);
  await eve.auth.signUp('eve', 'correct horse');
  await eve.exec(`INSERT INTO rooms (name) VALUES ('own'); INSERT INTO members (room) VALUES ('own')`);
  for (const table of ['messages', 'members', 'typing']) assert.deepEqual((await eve.query(`FROM ${table} WHERE room = 'design'`)).rows, []);
  for (const sql of [
    `INSERT INTO members (room) VALUES ('design')`, `UPDATE members SET room = 'design'`,
    `INSERT INTO messages (room, body) VALUES ('design', 'x')`, `INSERT INTO messages (room, author, body) VALUES ('own', 'ann', 'x')`,
  ]) await assert.rejects(eve.exec(sql), { code: 'forbidden' }, sql);

  await server.stop();
  await shows(bob, 'reconnecting');
  await submit(bob, { Message: 'offline' }, 'Send');
  await shows(bob, 'bob: offline');
  await start(...example('chat'));
  await shows(ann, 'bob: offline');
  await new Client(server.url).exec(`INSERT INTO messages (room, body) SELECT 'design', 'more' FROM range(30)`);
  await shows(bob, 'ann (Ann Lee): second', 'hidden');
  await click(bob, 'Older messages');
  await shows(bob, 'ann (Ann Lee): second');
  await submit(ann, { Colleague: 'bob' }, 'Remove');
  await shows(bob, 'ann (Ann Lee): second', 'detached');
  await submit(bob, { Message: 'too late' }, 'Send');
  await shows(bob, /Not confirmed in design: too late/);
  await submit(ann, { Message: 'draft' }, 'Sign out');
  await shows(ann, 'Sign up');
  assert.equal(await ann.locator('#messages p').count(), 0);
  assert.equal(await ann.getByLabel('Message').inputValue(), '');
});

scenario('shop', async ({ start, visit }) => {
  const server = await start(...example('shop'));
  const page = await visit();
  for (const button of ['Add Coffee (12.50)', 'Add Coffee (12.50)', 'Add Mug (9.90)', 'Order', 'Add Coffee (12.50)']) await click(page, button);
  for (const name of ['Shipped 3 34.90', 'Added 1 12.50', 'Online Coffee 2 25.00', /Stores \w+ \d/]) await page.getByRole('row', { name }).first().waitFor();
  await page.reload();
  await click(page, 'Order');
  await page.getByRole('row', { name: 'Shipped 1 12.50' }).waitFor();
  const late = { cart: await page.evaluate(() => sessionStorage.cart), seen: 3, command: 'add', item: 'Tea' };
  await assert.rejects(new Client(server.url).call('cart_command', late), /already been ordered/);
});

scenario('django', async ({ start, visit }) => {
  process.env.EXAMPLE_PYTHON = resolve('../../.tools/postgres-clients/bin/python');
  const { output } = await start(...example('django'));
  const [buyer, observer] = [await visit(), await visit()];
  const row = (name) => observer.getByRole('row', { name, exact: true }).waitFor();
  await row('Mug 9.90 2');
  for (const product of ['Mug', 'Tea', 'Mug', 'Mug']) await Promise.all([buyer.waitForEvent('load'), click(buyer, `Order ${product}`)]);
  await shows(buyer, 'Mug is sold out.');
  for (const name of ['Mug 9.90 0', 'Mug 2 19.80', 'Tea 1 6.00']) await row(name);
  const records = execSync(`${/kcat .*/.exec(output)[0]} -e`, { encoding: 'utf8', timeout: 90_000 }).trim().split('\n');
  assert.deepEqual(records.map((line) => JSON.parse(line)).map(({ id, total }) => `${id} ${total}`).sort(), ['1 9.90', '2 6.00', '3 9.90']);
});

scenario('agent', async ({ start, visit }) => {
  const server = await start(...example('agent'));
  const page = await visit();
  await submit(page, { Question: 'How do materialized views change?' }, 'Ask');
  await page.waitForFunction(() => document.querySelector('#answers p')?.textContent);
  let sent = 0;
  page.on('websocket', (socket) => socket.on('framereceived', ({ payload }) => (sent += JSON.parse(payload).data?.row?.version ? 1 : 0)));
  await page.reload();
  await page.locator('[aria-busy=false]').waitFor();
  const { rows } = await new Client(server.url).query('SELECT text FROM tokens ORDER BY version');
  assert.ok(rows.length > 15);
  await page.waitForFunction((text) => document.querySelector('#answers p').textContent === text, rows.map((row) => row.text).join(''));
  assert.equal(sent, rows.length, 'each token is sent once');
});
