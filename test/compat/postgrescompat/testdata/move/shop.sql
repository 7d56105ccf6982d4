CREATE SCHEMA sales;
CREATE TYPE sales.state AS ENUM ('open', 'paid');
CREATE TABLE customers (id serial PRIMARY KEY, email text NOT NULL UNIQUE, sponsor int REFERENCES customers, profile jsonb);
CREATE TABLE visits (customer int REFERENCES customers ON DELETE CASCADE, day date);
CREATE TABLE sales.orders (
  id bigint GENERATED ALWAYS AS IDENTITY CONSTRAINT order_key PRIMARY KEY,
  state sales.state NOT NULL DEFAULT 'open', placed timestamptz, note text, tags text[], receipt bytea
);
CREATE TABLE sales.lines (
  "order" bigint REFERENCES sales.orders ON UPDATE CASCADE ON DELETE CASCADE, n int, price numeric(10,2) CHECK (price > 0),
  twice int GENERATED ALWAYS AS (n * 2) STORED, PRIMARY KEY (n, "order")
);
CREATE TABLE sales.refunds (id uuid PRIMARY KEY);
CREATE INDEX ON sales.orders (placed);
COMMENT ON TABLE customers IS 'people';
COMMENT ON CONSTRAINT order_key ON sales.orders IS 'never reused';
ALTER TABLE customers ENABLE ROW LEVEL SECURITY;
CREATE POLICY sponsored ON customers USING (sponsor IS NOT NULL);

INSERT INTO customers (email, sponsor, profile) SELECT i || '@example.com', i % 300 + 1, jsonb_build_object('n', i) FROM generate_series(1, 300) i;
INSERT INTO visits SELECT i % 7 + 1, date '2024-01-01' + i % 5 FROM generate_series(1, 300) i;
INSERT INTO sales.orders (state, placed, note, tags, receipt)
SELECT (ARRAY['open', 'paid'])[i % 2 + 1]::sales.state, timestamptz '2024-01-01 00:00+00' + i * interval '61.5 seconds',
  CASE WHEN i % 3 > 0 THEN E'tab\t\\ é\n' || i END, ARRAY['a b', i::text], decode(md5(i::text), 'hex')
FROM generate_series(1, 800) i;
INSERT INTO sales.lines SELECT id, n, id * 0.25 + n FROM sales.orders, generate_series(1, 3) n;

CREATE VIEW sales.priced AS SELECT o.id, o.placed, l.n, l.price FROM sales.orders o JOIN sales.lines l ON l."order" = o.id;
CREATE MATERIALIZED VIEW sales.totals AS SELECT n, count(*) AS lines, max(price) AS highest FROM sales.priced GROUP BY n;
CREATE UNIQUE INDEX ON sales.totals (n);
CREATE MATERIALIZED VIEW sales.notes AS SELECT id, note FROM sales.orders WHERE note IS NOT NULL;
