import assert from 'node:assert/strict';
import { scenario, Tab } from './tab';
import { during, server, sql } from './world';

/** Each page, with its address and a text that it has loaded from the server. */
export const pages: [name: string, route: string, text: string][] = [
  ['overview', '/', 'leader'],
  ['rows', '/tables?name=shop.orders', 'Fountain pen'],
  ['definition', '/tables?name=shop.orders&tab=definition', 'CREATE TABLE'],
  ['code', '/tables?name=shop.orders&tab=code', 'client.live'],
  ['graph', '/graph', 'reads shop.customers, shop.orders'],
  ['messages', '/topics', '"order":1299'],
  ['groups', '/topics?tab=groups', 'lag 42'],
  ['schemas', '/topics?tab=schemas', 'payments-value'],
  ['queues', '/queues', '1481'],
  ['live', '/live', 'dashboard'],
  ['lake', '/lake', '0.parquet'],
  ['jobs', '/jobs', 'completed'],
  ['statements', '/statements', 'SELECT'],
  ['users', '/access', 'bob'],
  ['grants', '/access?tab=grants', 'shop.customers.name'],
  ['policies', '/access?tab=policies', 'own_orders'],
  ['tokens', '/access?tab=tokens', 'laptop'],
];

scenario('every page is accessible in both themes and on a phone', {}, async (tab) => {
  for (const [name, route, text] of pages) {
    await tab.go(route);
    await tab.see(text);
    await tab.audit(name);
  }
  await tab.page.setViewportSize({ width: 375, height: 740 });
  await tab.click('Menu');
  await tab.click('Use the dark theme');
  await tab.follow('Tables');
  await tab.fill({ 'Choose from the tables': 'shop.customers' });
  await tab.page.reload();
  await tab.see('Ann Okafor');
  assert.equal(await tab.page.evaluate('getComputedStyle(document.body).colorScheme'), 'dark');
});

scenario(
  'every page outlasts a restart, and a live query resumes',
  { provokes: /net::ERR_|WebSocket|status of 503/ },
  async (tab) => {
    await tab.go('/sql');
    await tab.type('SELECT * FROM shop.carts');
    await tab.fill({ Live: true });
    await tab.see(/^live$/);
    const other = new Tab(await tab.page.context().newPage());
    for (const [, route, text] of pages) {
      await other.go(route);
      await other.see(text);
    }

    await server.kill();
    try {
      await tab.see(/^reconnecting$/);
      for (const [, route] of pages) {
        await other.go(route);
        await other.see('Reconnecting…');
      }
    } finally {
      await server.start();
    }
    await sql(
      "INSERT INTO shop.cart_events (cart, type) VALUES ('bob', 'Restarted'); CREATE TOKEN 'after the restart'",
    );
    await tab.see('Restarted');
    await other.see('after the restart');
    await other.gone('Reconnecting…');
    for (const [, route, text] of pages) {
      await other.go(route);
      await other.see(text);
    }
  },
);

scenario('the overview and the graph show live rates', {}, (tab) =>
  during(
    () => sql("INSERT INTO shop.cart_events (cart, type) VALUES ('chen', 'Added')"),
    async () => {
      const positive = /^(?!0\/)[\d.]+\/s$/;
      await tab.page.goto(server.url);
      await tab.see(positive, tab.page.getByRole('region', { name: 'Writes' }));
      await tab.see(/[1-9][\d.]* [kM]B/, tab.page.getByRole('region', { name: 'Storage' }));
      await tab.follow('Data flow');
      await tab.see(positive, tab.page.getByTitle('shop.cart_events'));
      await tab.see('lag 42', tab.page.getByTitle('analytics'));
      await tab.fill({ Search: 'top_' });
      await tab.gone('shop.carts');
      await tab.page.getByTitle('shop.top_cities').click();
      await tab.see('3 rows');
    },
  ),
);
