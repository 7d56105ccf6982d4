import assert from 'node:assert/strict';
import { test } from 'node:test';
import { maxRows, ReplyReader } from '../src/api/reply';
import { errorIndex, isDestructive, statements } from '../src/text/sql';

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
  assert.ok(
    statements('drop table t; UPDATE t SET a = (SELECT 1 WHERE b); WITH c AS (SELECT 1) DELETE FROM t').every(
      isDestructive,
    ),
  );
  assert.ok(
    !statements(`SELECT 'drop'; DELETE FROM t WHERE a; INSERT INTO t VALUES (1) ON CONFLICT DO UPDATE SET a = 1`).some(
      isDestructive,
    ),
  );
});
