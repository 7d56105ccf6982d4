import assert from 'node:assert/strict';
import { scenario } from './tab';
import { sql } from './world';

scenario('grids poll truncated values, and an opened row is complete', {}, async (tab) => {
  const text = "repeat('ab ', 10000) || 'the end'";
  await sql(`CREATE TABLE big (id INT PRIMARY KEY, t TEXT, b BLOB, j JSON, l TEXT[]);
    CREATE TABLE big_stream (t TEXT) WITH (type = 'stream');
    CREATE VIEW big_view AS SELECT t FROM big;
    CREATE QUEUE big_queue AS SELECT id, t FROM big;
    CREATE TOPIC big_topic;
    INSERT INTO big SELECT 1, t, encode(t), to_json(t), [t] FROM (SELECT ${text} AS t);
    INSERT INTO big_stream SELECT t FROM big;
    INSERT INTO kafka.big_topic (value) SELECT b FROM big`);
  for (const route of [
    'tables?name=default.big',
    'queues?name=default.big_queue',
    'tables?name=default.big_stream',
    'topics?name=kafka.big_topic',
    'tables?name=default.big_view',
  ]) {
    const name = `"${route.split('.')[1]}"`;
    const page = tab.page.waitForResponse((response) => {
      const { sql = '' } = response.request().postDataJSON() ?? {};
      return sql.includes(name) && sql.includes('LIMIT 200');
    });
    await tab.go(`/${route}`);
    assert.ok((await (await page).body()).length < 5000, route);
    await tab.row(/ab ab|30007 bytes/).click();
    await tab.see('the end');
    await tab.page.keyboard.press('Escape');
  }
});

scenario('the data flow shows the backlog of a queue', {}, async (tab) => {
  await sql(`CREATE TABLE chores (id INT PRIMARY KEY);
    CREATE QUEUE backlog WITH (lease = '1 hour') AS SELECT id FROM chores;
    INSERT INTO chores FROM range(35); TAKE 1 FROM backlog WAIT '1 minute';
    UPDATE backlog SET _attempts = 5 WHERE id = 34`);
  await tab.go('/graph');
  await tab.see('33 due, 1 parked', tab.page.getByTitle('default.backlog'));
});

scenario('the data flow shows a webhook after its queue', {}, async (tab) => {
  await sql(`CREATE TABLE letters (id INT PRIMARY KEY);
    CREATE QUEUE outbox AS SELECT id FROM letters;
    CREATE WEBHOOK courier ON outbox WITH (url = 'http://127.0.0.1:1', secret = '${'A'.repeat(32)}', enabled = false)`);
  await tab.go('/graph');
  await tab.see('paused', tab.page.getByTitle('courier'));
  await tab.see('reads default.outbox', tab.page.getByTitle('courier'));
});
