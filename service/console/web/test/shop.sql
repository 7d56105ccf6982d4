CREATE SCHEMA shop;
CREATE TABLE shop.customers (id TEXT PRIMARY KEY, name TEXT NOT NULL, city TEXT, email TEXT);
INSERT INTO shop.customers VALUES
  ('ann', 'Ann Okafor', 'Lagos', 'ann@example.com'), ('bob', 'Bob Lindqvist', 'Malmö', 'bob@example.com'),
  ('chen', 'Chen Wei', 'Taipei', NULL), ('dana', 'Dana Haddad', 'Amman', 'dana@example.com'),
  ('emil', 'Emil Novak', 'Prague', 'emil@example.com');
CREATE TABLE shop.orders (
  id BIGINT PRIMARY KEY DEFAULT snowflake_id(), customer TEXT NOT NULL, product TEXT NOT NULL,
  total DECIMAL(10,2) CHECK (total >= 0), state TEXT NOT NULL DEFAULT 'placed', placed TIMESTAMPTZ DEFAULT now());
INSERT INTO shop.orders
  SELECT 1000 + i, ['ann', 'bob', 'chen', 'dana', 'emil'][1 + i % 5],
    ['Fountain pen', 'Notebook', 'Blue ink', 'Desk lamp', 'Sketchbook', 'Brush set', 'Envelopes'][1 + (i * i + i // 3) % 7],
    4.5 + i * 7919 % 9000 / 100, CASE WHEN i % 40 = 1 THEN 'paid' WHEN i % 3 = 0 THEN 'placed' ELSE 'shipped' END,
    TIMESTAMPTZ '2026-03-01 08:00:00Z' + to_seconds(i * 4177)
  FROM range(500) r(i);
CREATE TABLE shop.cart_events (cart TEXT, version BIGINT, type TEXT, PRIMARY KEY (cart, version)) WITH (type = 'events');
INSERT INTO shop.cart_events (cart, type) VALUES ('ann', 'Added'), ('ann', 'Paid');
CREATE MATERIALIZED VIEW shop.carts AS SELECT cart, arg_max(type, version) AS state FROM shop.cart_events GROUP BY cart;
CREATE MATERIALIZED VIEW shop.revenue AS
  SELECT city, count(*) AS orders, sum(total) AS revenue FROM shop.orders o JOIN shop.customers c ON c.id = o.customer GROUP BY city;
CREATE VIEW shop.top_cities AS SELECT * FROM shop.revenue ORDER BY revenue DESC LIMIT 3;
CREATE QUEUE shop.shipments WITH (attempts = 3) AS SELECT id, customer, product FROM shop.orders WHERE state = 'paid';
UPDATE shop.shipments SET _attempts = 3 WHERE id < 1150;
UPDATE shop.orders SET state = 'shipped', total = 79.90 WHERE id = 1001;

CREATE TOPIC "clicks" WITH (partitions = 1);
INSERT INTO kafka.clicks (key, value, timestamp)
  SELECT encode(customer), encode('{"page":"' || product || '","order":' || id || '}'), placed FROM shop.orders ORDER BY id LIMIT 300;
CREATE MATERIALIZED VIEW shop.page_views AS SELECT value::JSON->>'page' AS page, count(*) AS views FROM kafka.clicks GROUP BY 1;
CREATE TOPIC "payments";
ALTER CONSUMER GROUP 'analytics' RESET TOPIC 'clicks' TO OFFSET 258;
ALTER CONSUMER GROUP 'billing' RESET TOPIC 'shop.orders' TO LATEST;

CREATE ROLE customer;
CREATE USER ann PASSWORD 'correct hörse' IN ROLE customer;
CREATE USER bob IN ROLE customer;
GRANT SELECT, SUBSCRIBE, UPDATE (product) ON shop.orders TO customer;
GRANT SELECT (id, name) ON shop.customers TO customer;
CREATE POLICY own_orders ON shop.orders TO customer USING (customer = current_user_id());
FLUSH TABLE shop.orders;
