import assert from 'node:assert/strict';
import { pages } from './pages';
import { password, Server } from './server';
import { scenario } from './tab';
import { server, sql } from './world';

const tokensOfConsole =
  "SELECT owner FROM system.tokens WHERE comment = 'console' AND expires < now() + INTERVAL '9 hours'";

scenario(
  'a restricted user signs in, gets useful pages and signs out',
  { signedIn: false, provokes: /status of 40[13]/ },
  async (tab) => {
    await tab.go('/');
    await tab.fill({ User: 'ann', Password: 'wrong' });
    await tab.click('Sign in');
    await tab.page.getByRole('alert').waitFor();
    await tab.audit('signin');
    await tab.fill({ Password: password });
    await tab.click('Sign in');
    await tab.see('shop.orders');
    await tab.audit('restricted');
    assert.deepEqual(await sql(tokensOfConsole), [['ann']]);

    for (const [name, route] of pages) {
      await tab.go(route);
      await tab.page.evaluate(() => new Promise(requestAnimationFrame));
      await tab.page.locator('[aria-busy=true]').first().waitFor({ state: 'detached' });
      assert.deepEqual(
        [name, ...(await tab.page.getByRole('alert').or(tab.page.getByText('No access')).allInnerTexts())],
        [name],
      );
    }
    await tab.click('New token');
    await tab.fill({ Name: 'mine', 'Your current password': password });
    await tab.click('Create');
    await tab.see(/^kalam_/);
    await tab.submit('Close');
    await tab.follow('Users');
    await tab.click('Set password');
    await tab.submit('Set password', {
      'Your current password': password,
      'New password': password,
      'Repeat the password': password,
    });

    await tab.go('/tables?name=shop.customers');
    await tab.see('Ann Okafor');
    assert.equal(await tab.page.getByRole('columnheader').count(), 2);
    assert.equal(await tab.button(/Insert row|As user|New table|Drop/).count(), 0);
    // The user may update only this column, so the write must not contain another.
    await tab.follow('orders');
    await tab.see('100 rows');
    await tab.row(/^1005/).click();
    await tab.submit('Save', { product: 'Pencil' });
    await tab.see('Pencil');

    await tab.follow('SQL editor');
    await tab.run(`SELECT 'PASSWORD ${password}'`);
    await tab.see('1 row');
    assert.doesNotMatch(await tab.page.evaluate<string>('JSON.stringify([sessionStorage, localStorage])'), /correct/);
    await tab.click('Sign out');
    await tab.see('Sign in to Kalam');
    assert.deepEqual(await sql(tokensOfConsole), []);
    assert.equal(await tab.page.evaluate('sessionStorage.length'), 0);
  },
);

scenario(
  'a pasted token survives a sign-out, and its revocation ends the session',
  { signedIn: false, provokes: /status of 401/ },
  async (tab) => {
    const token = await server.tokenOf('ann');
    await tab.go('/');
    for (const end of [() => tab.click('Sign out'), () => sql(`DROP TOKEN '${token.split('_')[1]}'`)]) {
      await tab.click('Token');
      await tab.fill({ Token: ` ${token} ` });
      await tab.click('Sign in');
      await tab.see('Your data');
      await end();
    }
    await tab.see('Your session has ended');
  },
);

scenario(
  'a new server needs no sign-in until root has a password',
  { signedIn: false, provokes: /status of 401/ },
  async (tab) => {
    const fresh = await new Server().start();
    try {
      await tab.go('/', fresh.url);
      await tab.follow('Go to the tables');
      await tab.see('drop a CSV');
      await tab.audit('empty');
      await tab.follow('Data flow');
      await tab.see('Nothing to show yet');
      await tab.follow('Access');
      await tab.click('Set password');
      await tab.submit('Set password', { 'New password': password, 'Repeat the password': password });
      await tab.button('Sign out').waitFor();
      await tab.page.close();
    } finally {
      await fresh.close();
    }
  },
);

scenario('the setup link sets the first password', { signedIn: false }, async (tab) => {
  // Only a server that other machines can reach prints such a link, so this route is simulated.
  const bodies: unknown[] = [];
  await tab.page.route('**/v1/auth/setup', (route) => {
    bodies.push(route.request().postDataJSON());
    return route.fulfill({ json: { user: 'root' } });
  });
  await tab.go('setup=SECRET');
  await tab.fill({ Password: password, 'Repeat the password': 'another' });
  await tab.click('Set password');
  await tab.see('The passwords differ');
  await tab.fill({ 'Repeat the password': password });
  await tab.click('Set password');
  await tab.see('leader');
  assert.deepEqual(bodies, [{ token: 'SECRET', password }]);
  assert.doesNotMatch(tab.page.url(), /SECRET/);
});

scenario(
  'a role for visitors without privileges leaves the sign-in form',
  { signedIn: false, provokes: /status of 403/ },
  async (tab) => {
    await sql('CREATE ROLE anonymous');
    try {
      await tab.go('/');
      await tab.fill({ User: 'root', Password: password });
      await tab.click('Sign in');
      await tab.button('Sign out').waitFor();
    } finally {
      await sql('DROP ROLE anonymous');
    }
  },
);
