import assert from 'node:assert/strict';
import { Client } from 'kalam-link';
import { scenario } from './tab';
import { server } from './world';

scenario('users, grants, policies and tokens take effect', {}, async (tab) => {
  const [user, role] = ["O'Neil", '<i>Support</i>'];
  await tab.go('/access');
  await tab.click('New role');
  await tab.submit('Create', { Name: role });
  await tab.row(role).waitFor();
  await tab.click('New user');
  await tab.submit('Create', { Name: user, Password: "it's a secret", customer: true });
  await tab.click('Roles', tab.row(user));
  await tab.submit('Save', { customer: false, [role]: true });
  await tab.see(role, tab.row(user));

  await tab.follow('Tokens');
  await tab.click('New token');
  await tab.fill({ Name: 'report', User: user, shop: true, SELECT: true, FLUSH: true });
  await tab.audit('new-token');
  await tab.click('Create');
  const client = new Client(server.url, { token: await tab.top.getByText(/^kalam_/).innerText() });
  const visible = async (): Promise<number> => (await client.query('SELECT id FROM shop.customers')).rows.length;
  await tab.submit('Close');
  await tab.see('SELECT, FLUSH in shop');
  await assert.rejects(visible, /forbidden/);

  await tab.follow('Grants');
  await tab.row('shop.orders').waitFor();
  await tab.click('New grant');
  await tab.submit('Grant', { 'User or role': role, Object: 'shop.customers', DELETE: true });
  assert.equal(await visible(), 5);
  await assert.rejects(client.query('DELETE FROM shop.customers'), /forbidden/);

  await tab.follow('Policies');
  await tab.click('New policy');
  await tab.submit('Create', {
    Name: 'In Lagos',
    Table: 'shop.customers',
    'Condition for existing rows': "city = 'Lagos'",
  });
  assert.equal(await visible(), 1);
  await tab.click('Drop', tab.row('In Lagos'));
  await tab.submit('Drop');
  assert.equal(await visible(), 0);

  await tab.follow('Grants');
  for (const text of [role, 'shop.customers.name']) {
    await tab.click('Revoke', tab.row(text));
    await tab.submit('Revoke');
    await tab.row(text).waitFor({ state: 'detached' });
  }
  await tab.see('shop.customers.id');
  await assert.rejects(visible, /forbidden/);

  await tab.follow('Tokens');
  await tab.click('Revoke', tab.row('report'));
  await tab.submit('Revoke');
  await assert.rejects(visible, /unauthorized/);
  await tab.follow('Users');
  await tab.click('Drop', tab.row(user));
  await tab.submit('Drop');
  await tab.row(user).waitFor({ state: 'detached' });
});
