import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { identifier, literal } from '../src/text/sql';
import { scenario } from './tab';
import { root, rootToken, server, sql } from './world';

scenario('rows are filtered, sorted, and shown as a user and as of a time', {}, async (tab) => {
  await tab.go('/tables?name=shop.orders');
  await tab.row(/^1001/).click();
  await tab.audit('row');
  await tab.click('History');
  await tab.see('paid → shipped');
  await tab.audit('history');
  await tab.submit('Close');

  await tab.click('As user');
  await tab.submit('Apply', { User: 'bob' });
  await tab.see(/^100 rows/);
  await tab.click('Filter');
  await tab.submit('Apply', { Column: 'id', Operator: '<=', Value: '1020.6' });
  await tab.see(/^4 rows/);
  await tab.click(/^total/);
  await tab.see('1016', tab.row(''));
  await tab.audit('as-user');
  await tab.click('Remove: as bob');
  await tab.see(/^21 rows/);

  // The field accepts milliseconds, without trailing zeros.
  const at = new Date()
    .toISOString()
    .replace(/\.?0*Z/, '')
    .replace(/:00$/, '');
  await tab.click('As of');
  await sql('DELETE FROM shop.orders WHERE id = 1003');
  await tab.see(/^20 rows/, tab.page.locator('main'));
  await tab.submit('Apply', { 'Time (UTC)': at });
  await tab.row(/^1003/).click();
  assert.equal(await tab.button('Save').count(), 0);
  await tab.click('History');
  await tab.see(/^delete$/);
  await tab.submit('Close');
  await tab.follow('Open as SQL');
  await tab.click('Run');
  await tab.see(/^21 rows in/);
});

scenario('a table is created, edited by keyboard and dropped', { provokes: /status of (412|404)/ }, async (tab) => {
  const { page } = tab;
  await tab.go('/tables');
  await tab.click('New table');
  await tab.fill({ Name: 'notes' });
  await tab.fill({ 'Column name': 'body', Default: "it's new" }, page.getByRole('group', { name: 'Column 2' }));
  await tab.click('Add a column');
  await tab.fill({ 'Column name': 'data', Type: 'JSON' }, page.getByRole('group', { name: 'Column 3' }));
  await tab.audit('create');
  await tab.submit('Create');
  await tab.see('No rows');
  await tab.click('Insert row');
  await tab.fill({ id: '9007199254740993', data: '{' });
  await tab.click('Insert');
  await tab.see('is not valid JSON');
  await tab.submit('Insert', { data: '[1.10000000000000000001]' });
  await tab.see("it's new");

  // The focus has returned to the button. The three headings and the row follow it.
  for (const key of ['Tab', 'Tab', 'Tab', 'Tab', 'Enter', 'Control+a', 'o', 'k', 'Enter'])
    await page.keyboard.press(key);
  await page.locator('tr:focus', { hasText: 'ok' }).waitFor();
  const stored = 'SELECT id, body, data::TEXT FROM notes';
  assert.deepEqual(await sql(stored), [[9007199254740993n, 'ok', '[1.10000000000000000001]']]);

  await page.keyboard.press('Enter');
  await tab.fill({ body: 'mine' });
  await sql("UPDATE notes SET body = 'theirs'");
  await tab.click('Save');
  await tab.see('has changed since you opened it');
  await page.keyboard.press('Escape');
  await tab.row('theirs').click();
  await tab.submit('Save', { 'data is NULL': true });
  assert.deepEqual(await sql(stored), [[9007199254740993n, 'theirs', null]]);
  await tab.row('NULL').click();
  await tab.click('Delete');
  await tab.submit('Delete');
  await tab.see('No rows');
  await tab.click('Drop the table');
  await tab.submit('Drop', { 'Type its name to confirm': 'notes' });
  await assert.rejects(sql(stored), /unknown_table/);
});

scenario('every type can be written, and every kind of table can be read', {}, async (tab) => {
  await sql(`CREATE TABLE typed (k BLOB, at TIMESTAMPTZ, b BOOLEAN, d DOUBLE, n DECIMAL(30,2), l BIGINT[], PRIMARY KEY (at, k)) WITH (type = 'user');
    CREATE TABLE readings (v INT) WITH (type = 'stream'); INSERT INTO readings VALUES (4711);
    CREATE MATERIALIZED VIEW doubled AS SELECT v * 2 AS v FROM readings; CREATE MATERIALIZED VIEW summed AS SELECT sum(v) + 1 AS v FROM readings`);
  await tab.go('/tables?name=default.typed');
  await tab.click('Insert row');
  await tab.submit('Insert', {
    k: '/wA=',
    at: '2026-01-31 12:00:00.123456+02',
    b: 'true',
    d: 'NaN',
    n: '12345678901234567890.10',
  });
  await tab.row('NaN').click();
  await tab.submit('Save', { l: '[9007199254740993]', b: 'false' });
  assert.deepEqual(await sql('SELECT * FROM typed'), [
    ['/wA=', '2026-01-31T10:00:00.123456Z', false, 'NaN', '12345678901234567890.10', [9007199254740993n]],
  ]);
  await tab.row('false').click();
  await tab.click('History');
  await tab.see('true → false');
  await tab.submit('Close');
  for (const [name, text] of Object.entries({
    readings: '4711',
    doubled: '9422',
    summed: '4712',
    cart_events: 'Paid',
    revenue: 'Lagos',
  })) {
    await tab.follow(name);
    await tab.row(text).waitFor();
  }
});

scenario('a dropped file becomes a table, completely or not at all', { provokes: /status of 4/ }, async (tab) => {
  await tab.go('/tables');
  await tab.drop(
    'Price List.csv',
    Buffer.from(
      'ID;ZIP;City;Price;Since\r\n9007199254740993;01067;Köln;1.234,50;01.02.2026\r\n2;10115;Berlin;7,00;03.04.2026\r\n',
      'latin1',
    ),
  );
  await tab.see('read in the order dmy');
  await tab.audit('import');
  await tab.submit('Import', { Dates: 'Month first', Price: 'DECIMAL(18,2)' });
  await tab.row('Köln').waitFor();
  assert.deepEqual(await sql('SELECT * FROM price_list WHERE "ID" > 2'), [
    [9007199254740993n, '01067', 'Köln', '1234.50', '2026-01-02'],
  ]);

  await tab.click('Import');
  const lines = Array.from({ length: 20_000 }, (_, n) => JSON.stringify({ n, tags: ['a rather long tag'] }));
  await tab.top
    .getByLabel('File')
    .setInputFiles({ name: 'price_list.ndjson', mimeType: '', buffer: Buffer.from(lines.join('\n')) });
  await tab.see('20,000 rows, 2 columns');
  await tab.click('Import');
  await tab.see('exists');
  assert.deepEqual(await sql('SELECT count(*) FROM price_list'), [[2n]]);

  let batches = 0;
  await tab.page.route('**/rows?mode=insert', (route) =>
    route.continue(++batches === 2 ? { postData: '{"n": "x"}' } : {}),
  );
  await tab.fill({ Name: 'tagged' });
  await tab.click('Import');
  await tab.see('Nothing was imported');
  await tab.submit('Import');
  await tab.see('of 20,000 rows');
});

scenario('a dropped workbook becomes a table', {}, async (tab) => {
  const query = "SELECT 1 AS id, '007' AS code, DATE '2026-01-31' AS day";
  await tab.go('/tables');
  await tab.drop('book.xlsx', server.export(query, 'book.xlsx'));
  await tab.see('1 row, 3 columns');
  await tab.submit('Import');
  await tab.row('007').waitFor();
  assert.deepEqual(await sql('SELECT * FROM book'), [[1n, '007', '2026-01-31']]);
});

scenario('markup and quotes in names and data stay text', {}, async (tab) => {
  const text = `<img src=x> "a" 'b' $(c) \`d\` \\ &#?/%`;
  const [name, value] = [identifier(text), literal(text)];
  await sql(
    `CREATE SCHEMA ${name}; CREATE TABLE ${name}.${name} (${name} TEXT PRIMARY KEY, "constructor" TEXT); INSERT INTO ${name}.${name} VALUES (${value})`,
  );
  await tab.page.addInitScript(() =>
    new MutationObserver(() => document.querySelector('img[src=x]') && console.error('markup was parsed')).observe(
      document,
      { childList: true, subtree: true },
    ),
  );
  await tab.go('/graph');
  await tab.page.getByRole('link', { name: '<img' }).click();
  await tab.click('Filter');
  await tab.submit('Apply', { Value: text });
  await tab.row(text).click();
  await tab.submit('Save', { constructor: text });
  await tab.row(text + text).click();
  await tab.click('History');
  await tab.see(`NULL → ${text}`);
  await tab.submit('Close');
  await tab.follow('Definition');
  await tab.see('CREATE TABLE');

  await tab.follow('Code');
  const env = {
    ...process.env,
    KALAM_TOKEN: rootToken,
    PYTHONPATH: resolve('../../../link/python/src'),
    PYTHONDONTWRITEBYTECODE: '1',
  };
  const interpreters: Record<string, (code: string) => [string, string[]]> = {
    PostgreSQL: (code) => ['sh', ['-c', code]],
    curl: (code) => ['sh', ['-c', code]],
    Python: (code) => ['python3', ['-c', `token = '${rootToken}'\n${code}`]],
    JavaScript: (code) => ['node', ['--input-type=module', '-e', `const token = '${rootToken}';${code}`]],
  };
  for (const [client, command] of Object.entries(interpreters)) {
    await tab.click(client);
    const steps = await tab.page
      .getByRole('region', { name: /Connect|Write|Read/ })
      .locator('pre')
      .allTextContents();
    const { stdout } = await promisify(execFile)(...command(steps.join('\n')), { env, cwd: '../../../link/js' });
    assert.match(stdout, /<img/);
    if (client === 'PostgreSQL') continue; // its snippets only read
    assert.equal((await root.query(`DELETE FROM ${name}.${name} WHERE ${name} = 'text'`)).rowCount, 1, client);
  }

  await tab.follow('SQL editor');
  await tab.run(`SELECT ${name}, 1 AS ${name} FROM ${name}.${name}`);
  await tab.click('Chart');
  await tab.page.getByRole('img', { name: 'Chart of' }).hover();
  await tab.see(text, tab.page.locator('.u-value'));
});

scenario('a million rows are paged, sorted, filtered and followed', {}, async (tab) => {
  await sql("CREATE TABLE million (PRIMARY KEY (id)) AS SELECT i AS id, 'row ' || i AS label FROM range(1000000) r(i)");
  await tab.go('/tables?name=default.million');
  await tab.see('1–200 of 1,000,000 rows');
  await tab.click('Last page');
  await tab.row('row 999800').press('End');
  await tab.see('row 999999');
  assert.ok((await tab.page.locator('tr').count()) < 100);
  await tab.click(/^label/);
  await tab.see('row 100000');
  await tab.click('Filter');
  await tab.submit('Apply', { Column: 'label', Operator: 'contains', Value: 'ROW 76543' });
  await tab.see(/^11 rows/);
  await tab.follow('SQL editor');
  await tab.type('SELECT * FROM million');
  await tab.fill({ Live: true });
  await tab.see('live 1,000 rows');
  await sql("INSERT INTO million VALUES (-1, 'new')");
  await tab.row('-1new').waitFor();
});

scenario('a form writes once, to the row that it shows', { provokes: /net::ERR_|status of 4/ }, async (tab) => {
  const create = `CREATE TABLE forms (id BIGINT PRIMARY KEY DEFAULT snowflake_id(), t TEXT, j JSON);
    INSERT INTO forms VALUES (1, E'a\\r\\nb', 'null')`;
  await sql(`${create}; ALTER TABLE forms RENAME TO next_forms; ${create.replace("b'", "old'")}`);
  await tab.go('/tables?name=default.forms');
  await tab.row(/a↵oldnull/).click();
  await sql('DROP TABLE forms; ALTER TABLE next_forms RENAME TO forms');
  await tab.fill({ t: 'mine' });
  await tab.click('Save');
  await tab.see('has changed since you opened it');
  await tab.submit('Cancel');
  await tab.row('a↵b').click();
  await tab.submit('Save', { t: 'xa\nb' });

  await tab.page.route('**/rows?mode=insert', (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await tab.click('Insert row');
  for (const [t, message] of Object.entries({ once: 'does not respond', twice: 'An earlier attempt has succeeded' })) {
    await tab.fill({ t });
    await tab.click('Insert');
    await tab.see(message);
  }
  await tab.submit('Insert', { t: 'once' });
  assert.deepEqual(await sql('SELECT t FROM forms ORDER BY id'), [['xa\r\nb'], ['once']]);
});
