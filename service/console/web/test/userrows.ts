import assert from 'node:assert/strict';
import { password } from './server';
import { scenario } from './tab';
import { sql } from './world';

const stored = 'SELECT _user, id, body FROM diary ORDER BY 1, 2';

scenario('an administrator sees the owners of rows, and edits their rows', {}, async (tab) => {
  await sql(`CREATE TABLE diary (id INT PRIMARY KEY, body TEXT) WITH (type = 'user');
    GRANT ALL ON diary TO ann;
    INSERT INTO diary (_user, id, body) VALUES ('ann', 1, 'a'), ('bob', 1, 'b'), ('root', 1, 'r')`);
  await tab.go('/tables?name=default.diary');
  await tab.row(/^ann1a/).click();
  await tab.submit('Save', { body: 'edited' });
  await tab.row(/^ann1edited/).click();
  await tab.click('History');
  await tab.see('a → edited');
  await tab.see(/^2 changes/);
  await tab.submit('Close');

  await tab.row(/^bob1b/).click();
  await tab.click('Delete');
  await tab.submit('Delete');
  await tab.click('Insert row');
  await tab.submit('Insert', { _user: 'bob', id: '2', body: 'new' });
  await tab.click('Insert row');
  await tab.submit('Insert', { id: '2', body: 'own' });
  assert.deepEqual(await sql(stored), [
    ['ann', 1, 'edited'],
    ['bob', 2, 'new'],
    ['root', 1, 'r'],
    ['root', 2, 'own'],
  ]);
});

scenario('a user edits their own rows', { signedIn: false, provokes: /status of 401/ }, async (tab) => {
  await tab.go('/tables?name=default.diary');
  await tab.fill({ User: 'ann', Password: password });
  await tab.click('Sign in');
  await tab.see(/^1 row/);
  await tab.row(/^ann1edited/).click();
  await tab.submit('Save', { body: 'mine' });
  assert.deepEqual((await sql(stored))[0], ['ann', 1, 'mine']);
  await tab.page.close();
  await sql('DROP TABLE diary');
});
