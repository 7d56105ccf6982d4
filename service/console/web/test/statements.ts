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
