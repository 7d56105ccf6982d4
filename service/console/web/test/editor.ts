import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { scenario } from './tab';
import { sql } from './world';

scenario(
  'the editor completes names, marks errors and draws live charts',
  { provokes: /status of 400/ },
  async (tab) => {
    const { page } = tab;
    await Promise.all([
      page.waitForEvent('requestfinished', (request) => /information_schema/.test(request.postData() ?? '')),
      tab.go('/sql'),
    ]);
    await tab.run("SELECT ';';\n-- a comment\nSELECT '😀', nope FROM shop.orders");
    await tab.see('Line 3, column 13');
    assert.equal(await page.locator('.cm-lintRange-error').innerText(), 'nope');
    await tab.audit('sql-error');

    await tab.type('SELECT * FROM ');
    for (const [typed, name] of [
      ['shop.cust', 'customers'],
      [' WHERE ema', 'email'],
    ] as const) {
      await page.keyboard.type(typed);
      await page.getByRole('option', { name }).click();
    }
    await page.keyboard.type(' IS NULL ');
    await tab.click('Run');
    await tab.see('Chen Wei');

    await tab.type(
      "SELECT product, sum(total) AS revenue\nFROM shop.orders\nWHERE state = 'shipped'\nGROUP BY product",
    );
    await tab.fill({ Live: true });
    await tab.see(/^live$/);
    await sql("UPDATE shop.orders SET product = 'Easel' WHERE id = 1002");
    await tab.see('Easel');
    await tab.click('Chart');
    await page.getByRole('img', { name: 'Chart of revenue by product' }).locator('canvas').waitFor();
    await tab.audit('sql-chart');
    await tab.run('DELETE FROM shop.orders');
    await tab.see('Only a single SELECT can be live');
    await tab.fill({ Live: false });
    await tab.run(
      'SELECT placed::DATE AS day, sum(total) AS revenue, max(total) AS largest FROM shop.orders GROUP BY day',
    );
    await page.getByRole('img', { name: 'Chart of revenue, largest by day' }).hover();
    await tab.see(/2026-03-1\d 00:00:00/);
    await tab.run('SELECT 394153832252182529 + range AS id, range AS n FROM range(100)');
    await page.getByRole('img', { name: 'Chart of n by id' }).hover();
    await tab.see(/^3941538322521825\d\d$/);
  },
);

scenario('the editor is exact, asks before it destroys, and can cancel', {}, async (tab) => {
  const { page } = tab;
  await tab.go('/sql');
  await tab.run("SELECT -9007199254740993 AS a, '=1+1' AS a, '[0.10000000000000000001]'::JSON AS j");
  await tab.see('-9007199254740993', tab.row('=1+1'));
  const [download] = await Promise.all([page.waitForEvent('download'), tab.click(/CSV/)]);
  assert.equal(
    readFileSync(await download.path(), 'utf8'),
    `a,a,j\r\n-9007199254740993,'=1+1,[0.10000000000000000001]\r\n`,
  );

  await tab.run(
    'CREATE TABLE scratch (PRIMARY KEY (i)) AS SELECT i FROM range(3) r(i); SELECT * FROM range(50000); SELECT 6 * 7',
  );
  await tab.row('42').waitFor();
  await tab.fill({ Statement: '1' });
  await tab.see('only the first 10,000 rows');
  await tab.run('DELETE FROM scratch');
  await tab.submit('Cancel');
  await tab.click('Run');
  await tab.submit('Run');
  await tab.see('3 rows changed');

  await tab.run('SELECT sum(sin(i)) FROM range(1000000000000) r(i)');
  await Promise.all([
    page.waitForEvent('requestfailed', (request) => /sin/.test(request.postData() ?? '')),
    tab.click('Cancel'),
  ]);
  await tab.see('Cancelled.');
  await tab.run('SELECT i FROM range(20000000) r(i)');
  await tab.see('only the first 10,000 rows');
  await tab.row(/^0$/).press('End');
  await page.locator('tr:focus', { hasText: '9999' }).waitFor();
  assert.ok((await page.locator('tr').count()) < 100);

  await page.reload();
  await tab.see('20000000');
  await tab.click('Recent');
  await tab.click('Use', tab.row('DELETE'));
  await tab.see('DELETE FROM scratch', page.getByRole('textbox'));
});

scenario('live rows are exact, and a LIMIT needs no ORDER BY', {}, async (tab) => {
  const json = '{"p":0.12345678901234567890123,"2":1.10,"1":1e400}';
  await sql(`CREATE TABLE documents (id BIGINT PRIMARY KEY, j JSON); INSERT INTO documents VALUES (1, '0');
    CREATE TABLE ticks (t TEXT) WITH (type = 'stream'); INSERT INTO ticks VALUES ('earlier')`);
  await tab.go('/sql');
  await tab.type('SELECT * FROM documents LIMIT 1');
  await tab.fill({ Live: true });
  await tab.see('the lowest by the first column');
  await sql(`UPDATE documents SET j = '${json}'`);
  await tab.see(json);
  await tab.run('SELECT * FROM ticks LIMIT 1');
  await tab.see('1 row: the newest');
  await sql("INSERT INTO ticks VALUES ('later')");
  await tab.row('later').waitFor();
  await tab.gone('earlier');
  await tab.run('SELECT * FROM ticks ORDER BY t LIMIT 1');
  await tab.row('earlier').waitFor();
  await tab.run('SELECT t, a.id, b.id FROM ticks, documents a JOIN documents b USING (id) LIMIT 1');
  await tab.see('the lowest by the first column');
  await sql('UPDATE documents SET id = 471');
  await tab.row(/earlier.*471.*471/).waitFor();
});
