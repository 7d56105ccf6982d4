// These tests compare the console's handling of values with the server's, without a browser.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ReplyReader, type Rows } from '../src/api/reply';
import { toCSV } from '../src/text/csv';
import { shownText } from '../src/text/sql';
import { rootToken, server } from './world';

async function reply(sql: string, accept: string): Promise<string> {
  const headers = { accept, authorization: `Bearer ${rootToken}` };
  return (await fetch(`${server.url}/v1/sql`, { method: 'POST', headers, body: JSON.stringify({ sql }) })).text();
}

async function select(sql: string): Promise<Rows> {
  const reader = new ReplyReader();
  reader.add(await reply(sql, 'application/json'));
  const { results, error } = reader.end();
  return results[0] ?? assert.fail(error?.message);
}

const scalars = [
  "'#a'",
  `'a,"b'`,
  "'+49 1'",
  "'-5'",
  "''",
  'NULL::TEXT',
  '-1.50',
  "'-1'::JSON",
  "from_base64('+P4=')",
  "TIMESTAMP '2026-01-01 00:00:00.12'",
  "TIMESTAMPTZ '2026-01-01 00:00:00+02'",
  "TIME '12:00:00.5'",
];
const values = [...scalars, ...scalars.map((value) => `[${value}, NULL]`), "'-inf'::DOUBLE", '2::DOUBLE'];

test('the filter "contains" searches the text of the cell', async () => {
  const { columns, rows } = await select(`SELECT ${values}`);
  assert.deepEqual(
    (await select(`SELECT ${columns.map(({ type }, i) => shownText(`(${values[i]})`, type))}`)).rows,
    rows,
  );
});

test("a download equals the server's CSV for spreadsheets", async () => {
  for (const sql of [`SELECT ${values}`, `SELECT unnest(['a;b', NULL, '\\N', '@a']) AS "=a"`])
    assert.equal(toCSV(await select(sql)), await reply(sql, 'text/csv; formulas=escaped'));
});
