import { scenario } from './tab';
import { root, sql } from './world';

scenario('constraints and waiting locks are shown', {}, async (tab) => {
  await sql("CREATE TABLE seats (id INT PRIMARY KEY, guest TEXT UNIQUE); INSERT INTO seats VALUES (1, 'ann')");
  await tab.go('/tables?name=default.seats&tab=definition');
  await tab.see(/^seats_guest_key$/);
  await tab.go('/jobs');
  const [waiting] = await root.transaction(async (tx) => {
    await tx.exec('SELECT * FROM seats FOR UPDATE');
    const deletion = sql('DELETE FROM seats');
    await tab.see('row, for update');
    await tab.audit('locks');
    return [deletion];
  });
  await waiting;
});
