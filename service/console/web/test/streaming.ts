import assert from 'node:assert/strict';
import { scenario } from './tab';
import { sql } from './world';

scenario('messages are found, decoded and sent, and groups are rewound', {}, async (tab) => {
  await tab.go('/topics');
  const searches: [Record<string, string>, RegExp][] = [
    [{ Start: 'From offset', Offset: '290', Partition: '0' }, /^10 messages/],
    [{ Key: 'ann' }, /^2 messages/],
    [{ Start: 'From time (UTC)', Time: '2026-03-01T09:00', Key: '' }, /of 299 messages/],
  ];
  for (const [fields, found] of searches) {
    await tab.fill(fields);
    await tab.click('Find');
    await tab.see(found);
  }
  await tab.follow('payments');
  await tab.see('{"cents":42,"currency":"EUR"}');
  await tab.click('New topic');
  await tab.submit('Create', { Name: 'mail.sent' });
  await tab.see('has no messages');
  await tab.click('Send a message');
  await tab.submit('Send', { Value: "<b>it's</b> \\x41 ü" });
  await tab.row("<b>it's</b> \\x41 ü").click();
  await tab.click('Copy value');
  await tab.button('Copied').waitFor();
  assert.equal(await tab.page.evaluate('navigator.clipboard.readText()'), "<b>it's</b> \\x41 ü");
  await tab.submit('Close');

  await tab.follow('Consumer groups');
  const group = tab.page.getByRole('region', { name: 'analytics' });
  const moves: [Record<string, string>, string][] = [
    [{}, 'lag 300'],
    [{ 'Move to': 'An offset', Offset: '100', Partition: '0' }, 'lag 200'],
    [{ 'Move to': 'A time', 'Time (UTC)': '2026-03-01T09:00' }, 'lag 299'],
  ];
  for (const [fields, lag] of moves) {
    await tab.click('Rewind', group);
    await tab.submit('Change offsets', fields);
    await tab.see(lag, group);
  }
  await tab.follow('Schemas');
  await tab.click('Show', tab.row('payments-value'));
  await tab.fill({ Version: '1' });
  await tab.see('"Payment"');
});

scenario('parked jobs are retried, live queries ended and tables flushed', {}, async (tab) => {
  await tab.go('/queues');
  await tab.click('Parked 4');
  for (const [id, action] of [
    [/^1001/, 'Delete'],
    [/^1041/, 'Retry'],
  ] as const) {
    await tab.row(id).click();
    await tab.click(action);
    await tab.submit(action);
  }
  await tab.see('Parked 2');
  await tab.click('Retry parked jobs');
  await tab.submit('Retry');
  await tab.see('No parked jobs');
  assert.equal((await sql('TAKE 100 FROM shop.shipments')).length, 12);
  await tab.see('Leased or delayed 12');

  await tab.follow('Live queries');
  await tab.click('End', tab.row('dashboard'));
  await tab.submit('End');
  await tab.gone('dashboard');

  await tab.follow('Jobs');
  await tab.click('Flush a table');
  await tab.submit('Flush', { Table: 'shop.customers' });
  await tab.see('completed', tab.row('shop.customers'));
});

scenario('a purge that waits shows its reason', {}, async (tab) => {
  await sql(`CREATE TABLE prompts (id INT PRIMARY KEY, body TEXT);
    CREATE QUEUE replies WITH (attempts = 1) AS SELECT id, body FROM prompts;
    INSERT INTO prompts VALUES (1, 'secret')`);
  await sql("TAKE 1 FROM replies WAIT '1 minute'");
  await sql('PURGE FROM prompts WHERE id = 1');
  await tab.go('/jobs');
  const job = tab.row(/default.prompts\s*purge/);
  await tab.see(/replies/, job);
  await job.getByRole('progressbar').waitFor();
  await sql('DROP QUEUE replies');
  await tab.see('completed', job);
});
