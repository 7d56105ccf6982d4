CREATE TABLE products (name TEXT PRIMARY KEY, price DECIMAL(10,2) NOT NULL);
INSERT INTO products VALUES ('Coffee', 12.50), ('Tea', 6.00), ('Mug', 9.90);

-- Each cart is a stream of events. Everything below is derived from events.
CREATE TABLE events (stream TEXT, version BIGINT, type TEXT NOT NULL CHECK (type IN ('Added', 'Ordered', 'Shipped')),
  product TEXT, price DECIMAL(10,2), at TIMESTAMPTZ DEFAULT now(), PRIMARY KEY (stream, version)) WITH (type = 'events');

CREATE MATERIALIZED VIEW carts AS
  SELECT stream AS id, max(version) AS version, arg_max(type, version) AS state,
         count(product) AS items, sum(price) AS total, min(at) AS opened
  FROM events GROUP BY stream;

-- A command is checked against the view, and then becomes an event. The caller names the version
-- that it has seen, and the table accepts only one event after that version.
CREATE FUNCTION cart_command(cart TEXT, seen BIGINT, command TEXT, item TEXT DEFAULT NULL, OUT appended BIGINT) LANGUAGE plpgsql AS $$
DECLARE
  known RECORD;
  cost NUMERIC := (SELECT price FROM products WHERE name = item);
BEGIN
  SELECT version, state INTO known FROM carts WHERE id = cart;
  IF known.state <> 'Added' THEN
    RAISE 'This cart has already been ordered.';
  ELSIF coalesce(known.version, 0) <> seen THEN
    RAISE 'This cart was changed elsewhere.';
  ELSIF command = 'add' AND cost IS NOT NULL THEN
    INSERT INTO events (stream, version, type, product, price) VALUES (cart, seen + 1, 'Added', item, cost);
  ELSIF command = 'order' AND seen > 0 THEN
    INSERT INTO events (stream, version, type) VALUES (cart, seen + 1, 'Ordered');
  ELSE
    RAISE 'Add a product of the shop, or order a cart that is not empty.';
  END IF;
  appended := seen + 1;
END $$;

-- Each order becomes a job for the worker in main.go.
CREATE QUEUE shipments AS SELECT stream AS cart FROM events WHERE type = 'Ordered';

-- The cash registers of the stores send JSON to this Kafka topic.
CREATE TOPIC receipts;

CREATE MATERIALIZED VIEW sales AS
  SELECT channel, product, count(*) AS sold, sum(price) AS revenue FROM (
    SELECT 'Online' AS channel, e.product, e.price
    FROM events e JOIN carts c ON c.id = e.stream WHERE e.type = 'Added' AND c.state <> 'Added'
    UNION ALL
    SELECT 'Stores', decode(value)->>'product', (decode(value)->>'price')::DECIMAL(10,2) FROM kafka.receipts
  ) GROUP BY channel, product;
