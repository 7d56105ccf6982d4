import { Client } from 'kalam-link';

const client = new Client();
const $ = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const report = (/** @type {Error} */ error) => ($('error').textContent = error.message);

/** Shows a live query in a table. @param {string} id @param {string} sql */
function table(id, sql) {
  client.live(sql).subscribe(({ rows, status }) => {
    $(id).ariaBusy = String(status !== 'live');
    $(id).replaceChildren(...rows.map((row) => {
      const line = document.createElement('tr');
      for (const value of Object.values(row)) line.insertCell().textContent = String(value);
      return line;
    }));
  });
}

table('carts', 'SELECT left(id, 8) AS cart, state, items, total FROM carts ORDER BY opened DESC LIMIT 5');
table('sales', 'SELECT channel, product, sold, revenue FROM sales ORDER BY channel, product LIMIT 20');

// A reload continues the open cart of this tab.
const { rows: [open] } = await client.query(`SELECT id, version FROM carts WHERE id = $1 AND state = 'Added'`, { params: [sessionStorage.cart ?? ''] });
let cart = { id: String(open?.id ?? crypto.randomUUID()), version: Promise.resolve(Number(open?.version ?? 0)) };
$('order').toggleAttribute('disabled', !open);

/**
 * Sends a command after this page's previous one, so an order fails if the cart has other
 * contents. The page then starts a new cart, as it does after an order.
 * @param {string} command
 * @param {unknown} [item]
 */
function send(command, item = null) {
  const current = cart;
  $('error').textContent = '';
  sessionStorage.cart = current.id;
  current.version = current.version
    .then((seen) => client.call('cart_command', { cart: current.id, seen, command, item }))
    .then(({ rows }) => Number(rows[0]?.appended));
  current.version.catch((error) => {
    report(error);
    if (cart === current) startCart();
  });
  $('order').toggleAttribute('disabled', false);
  if (command === 'order') startCart();
}

function startCart() {
  cart = { id: crypto.randomUUID(), version: Promise.resolve(0) };
  $('order').toggleAttribute('disabled', true);
}

$('order').onclick = () => send('order');
for (const row of (await client.query('SELECT name AS product, price FROM products ORDER BY name')).rows) {
  const button = $('products').appendChild(document.createElement('button'));
  button.textContent = `Add ${row.product} (${row.price})`;
  button.onclick = () => send('add', row.product);
}
