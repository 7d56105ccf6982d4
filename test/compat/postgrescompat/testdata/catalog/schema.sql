-- Kalam and PostgreSQL describe these objects in the same words.
CREATE ROLE clerks;
CREATE USER ann PASSWORD 'correct-horse-battery';
GRANT clerks TO ann;
CREATE SCHEMA "BackOffice";
CREATE TYPE mood AS ENUM ('sad', 'fine', 'it''s great');
CREATE SEQUENCE tickets AS integer START 10 INCREMENT 5 CYCLE;
CREATE TABLE customers (
  id serial PRIMARY KEY,
  obsolete int,
  name varchar(40) NOT NULL DEFAULT 'anonymous',
  email text UNIQUE CHECK (email <> '' AND length(email) < 100),
  mood mood DEFAULT 'fine',
  moods mood[],
  tags text[] DEFAULT '{}',
  "user" uuid DEFAULT gen_random_uuid(),
  active boolean DEFAULT true,
  joined timestamptz(3) DEFAULT now(),
  born date DEFAULT '2000-01-02',
  profile jsonb DEFAULT '{"a": 1}',
  photo bytea,
  score double precision DEFAULT 1.5
);
ALTER TABLE customers DROP COLUMN obsolete;
CREATE TABLE orders (
  id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  customer int NOT NULL REFERENCES customers ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
  ticket int DEFAULT nextval('tickets'),
  items int DEFAULT -1 CHECK (items IS NULL OR items <> 0),
  pairs int GENERATED ALWAYS AS (items / 2) STORED,
  total numeric(10, 2) DEFAULT 0,
  clerk text,
  UNIQUE (ticket, customer)
);
CREATE TABLE "BackOffice"."Notes" (
  customer int, ticket int, body text,
  FOREIGN KEY (customer, ticket) REFERENCES orders (customer, ticket) ON UPDATE SET NULL
);
CREATE INDEX orders_by_customer ON orders (customer, total DESC);
CREATE UNIQUE INDEX customers_folded ON customers (lower(email)) WHERE active;
CREATE VIEW large AS SELECT o.id, o.total FROM orders o ORDER BY o.total DESC;
CREATE VIEW a_larger AS SELECT * FROM large;
CREATE MATERIALIZED VIEW by_mood AS SELECT c.active, count(*) AS n FROM customers c GROUP BY c.active;
ALTER TABLE orders ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON orders FOR SELECT TO clerks USING (clerk = current_user);
GRANT SELECT, INSERT ON orders TO clerks;
GRANT SELECT (name) ON customers TO ann;
GRANT USAGE ON SEQUENCE tickets TO clerks;
COMMENT ON TABLE customers IS 'Those who order';
COMMENT ON COLUMN customers.email IS 'In lower case';
COMMENT ON INDEX orders_by_customer IS 'For the history';
COMMENT ON VIEW large IS 'By total';
