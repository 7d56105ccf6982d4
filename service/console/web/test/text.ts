import assert from 'node:assert/strict';
import { test } from 'node:test';
import { maxRows, ReplyReader } from '../src/api/reply';
import { applyEdit, withMarks } from '../src/text/lines';
import { liveQuery, sourceOf } from '../src/text/livequery';
import { errorIndex, isDestructive } from '../src/text/statements';

test('a reply is read exactly, wherever it is split', () => {
  const text = String.raw`{"results":[{"columns":[{"name":"]\"","type":"TEXT"},{"name":"j","type":"JSON"}],
    "rows":[["a\\",{"n":[1.10000000000000000001]}],[null,"],["]],"warnings":["w"]}],"error":{"message":"m"}}`;
  for (let cut = 0; cut < text.length; cut++) {
    const reader = new ReplyReader();
    reader.add(text.slice(0, cut));
    reader.add(text.slice(cut));
    const {
      results: [result],
      error,
    } = reader.end();
    assert.deepEqual(
      [result?.rows, result?.warnings, error],
      [
        [
          ['a\\', '{"n":[1.10000000000000000001]}'],
          [null, '"],["'],
        ],
        ['w'],
        { message: 'm' },
      ],
    );
  }
});

test('a long reply can be abandoned in the middle of a row', () => {
  const reader = new ReplyReader();
  reader.add(`{"results":[{"columns":[],"rows":[${'[1],'.repeat(maxRows)}`);
  assert.equal(reader.mayStop, false);
  reader.add('[1],["a');
  assert.equal(reader.end().results[0]?.rows.length, maxRows);
});

test('statements are found outside strings and comments', () => {
  const script = `SELECT ';', $a$;$a$, E'\\';';; -- ;\n/* ; */ SELECT '😀', nope`;
  assert.equal(script.slice(errorIndex(script, 2, 13)), 'nope');
});

test('a destructive statement is found in every wrapper', () => {
  const destructive = [
    'drop table t',
    'UPDATE t SET a = (SELECT 1 WHERE b)',
    'WITH merge AS (SELECT 1) DELETE FROM t',
    'DELETE FROM t /* /* */ WHERE */',
    'DELETE FROM éwhere',
  ];
  const harmless = [
    "SELECT 'drop'",
    'DELETE FROM t WHERE a',
    'EXPLAIN DELETE FROM t',
    'INSERT INTO t VALUES (1) ON CONFLICT DO UPDATE SET a = 1',
    'EXECUTE (',
  ];
  for (const wrapper of ['?', 'explain analyze ?', "/* a /* b */ ' */ ?", "EXECUTE AS USER 'a' (SELECT (1); ?);"])
    for (const sql of [...destructive, ...harmless])
      assert.equal(isDestructive(wrapper.replace('?', sql)), destructive.includes(sql), `${sql} in ${wrapper}`);
});

test('a query is completed so that it can be live', () => {
  for (const [given, kind, expected, lastRows] of [
    ['', '', ''],
    ['; -- all', 'large', '\nORDER BY 1\nLIMIT 1000'],
    [' ORDER BY a DESC LIMIT 11000', 'large', ' ORDER BY a DESC\nLIMIT 1000'],
    [' -- c\nlimit 5', '', ' -- c\nORDER BY 1\nLIMIT 5'],
    [' LIMIT (2)', '', '\nORDER BY 1\nLIMIT (2)'],
    [' ORDER BY t.limit OFFSET 2', '', ' ORDER BY t.limit\nLIMIT 9998 OFFSET 2'],
    [' LIMIT 3', 'stream', '', 3],
    [' WHERE (a);', 'large stream', ' WHERE (a)', 1000],
  ] as const) {
    const query = liveQuery(`SELECT * FROM t${given}`, {
      isLarge: kind.includes('large'),
      isStream: kind.includes('stream'),
    });
    assert.deepEqual([query.sql, query.lastRows], [`SELECT * FROM t${expected}`, lastRows]);
  }
  assert.deepEqual(sourceOf('SELECT a IS DISTINCT FROM b FROM Kafka."A.""b" x'), { schema: 'kafka', name: 'A."b' });
});

test('line endings survive an edit, and are visible in a cell', () => {
  assert.equal(applyEdit('a\r\nb\nc\r', 'xa\nb\nc\n'), 'xa\r\nb\nc\r');
  assert.equal(applyEdit('a\r\nb', 'a\nb\n😀'), 'a\r\nb\r\n😀');
  assert.equal(applyEdit('a\r\nb\rc', 'ab\nc'), 'ab\rc');
  assert.equal(applyEdit('\rx\n', '\n\n'), '\r\n\n');
  assert.equal(withMarks(' a b\r\n\t '), '␣a b↵⇥␣');
});
