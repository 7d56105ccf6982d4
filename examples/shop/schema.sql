CREATE TABLE products (name TEXT PRIMARY KEY, price DECIMAL(10,2) NOT NULL);
INSERT INTO products VALUES ('Coffee', 12.50), ('Tea', 6.00), ('Mug', 9.90);

-- Each cart is a stream of events. Everything below is derived from events.
CREATE TABLE events (stream TEXT, version BIGINT, type TEXT NOT NULL CHECK (type IN ('Added', 'Ordered', 'Shipped')),
  product TEXT, price DECIMAL(10,2), at TIMESTAMPTZ DEFAULT now(), PRIMARY KEY (stream, version)) WITH (type = 'events');

CREATE MATERIALIZED VIEW carts AS
  SELECT stream AS id, max(version) AS version, arg_max(type, version) AS state,
         count(product) AS items, sum(price) AS total, min(at) AS opened
  FROM events GROUP BY stream;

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
