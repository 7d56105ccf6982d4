import assert from 'node:assert/strict';
import { scenario } from './tab';
import { root, sql } from './world';

scenario('a statement is stopped, and a missing index is named', {}, async (tab) => {
  await sql("CREATE TABLE tickets (id INT PRIMARY KEY, guest TEXT); INSERT INTO tickets VALUES (1, 'ann')");
  await tab.go('/statements');
  await tab.click('Clear');
  await tab.submit('Clear');
  await sql("DELETE FROM tickets WHERE guest = 'bob'");
  await tab.see(/CREATE INDEX ON .*tickets.*guest/);
  await root.transaction(async (tx) => {
    await tx.exec('SELECT * FROM tickets FOR UPDATE');
    const stopped = assert.rejects(sql('DELETE FROM tickets WHERE id = 1'), { code: 'killed' });
    await tab.see('WHERE id = 1');
    await tab.audit('running');
    await tab.click('Stop', tab.row('WHERE id = 1'));
    await tab.submit('Stop');
    await stopped;
  });
});

scenario('a long statement leaves room for its figures, and a waiting TAKE ranks last', {}, async (tab) => {
  await sql('CREATE QUEUE idle AS SELECT id FROM tickets WHERE id < 0; CLEAR STATISTICS');
  await sql("TAKE 1 FROM idle WAIT '2 seconds'");
  await sql(`SELECT ${Array.from({ length: 200 }, (_, i) => `id AS column_${i}`).join(', ')} FROM tickets`);
  await tab.go('/statements');
  const long = tab.row('column_199');
  const [row, figure] = [await long.boundingBox(), await long.locator('[data-label=Mean]').boundingBox()];
  assert.ok(figure && figure.x + figure.width <= (tab.page.viewportSize()?.width ?? 0), JSON.stringify(figure));
  assert.ok(row && row.height < 300, JSON.stringify(row));
  assert.match(await tab.top.locator('tbody tr').last().innerText(), /^take/i);
  await tab.audit('long-statement');
  await sql('DROP QUEUE idle');
});
