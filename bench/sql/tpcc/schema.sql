-- The columns w, d, c and o are the numbers of a warehouse, district, customer and order, from 0.

CREATE TABLE warehouse (w INT PRIMARY KEY, name TEXT, tax NUMERIC(4,4), ytd NUMERIC(14,2));
INSERT INTO warehouse SELECT i, 'warehouse ' || i, 0.1, 0 FROM generate_series(0, 3) s(i);

CREATE TABLE district (
  w INT, d INT, name TEXT, tax NUMERIC(4,4), ytd NUMERIC(14,2), next_order INT,
  PRIMARY KEY (w, d)
);
INSERT INTO district
SELECT i % 4, i / 4, 'district ' || i, 0.05, 0, :rows / 800 FROM generate_series(0, 39) s(i);

CREATE TABLE customer (
  w INT, d INT, c INT, first_name TEXT, last_name TEXT, discount NUMERIC(4,4),
  balance NUMERIC(14,2), payments INT, deliveries INT, data TEXT,
  PRIMARY KEY (w, d, c)
);
CREATE INDEX customer_name ON customer (w, d, last_name, first_name);

CREATE TABLE history (
  id BIGSERIAL PRIMARY KEY, w INT, d INT, c INT, amount NUMERIC(8,2), paid_at TIMESTAMPTZ
);

CREATE TABLE item (item INT PRIMARY KEY, name TEXT, price NUMERIC(5,2));

CREATE TABLE stock (
  w INT, item INT, quantity INT, ytd INT, order_count INT, info TEXT,
  PRIMARY KEY (w, item)
);

CREATE TABLE orders (
  w INT, d INT, o INT, c INT, line_count INT, carrier INT, entered_at TIMESTAMPTZ,
  PRIMARY KEY (w, d, o)
);
CREATE INDEX orders_customer ON orders (w, d, c, o);

CREATE TABLE new_order (w INT, d INT, o INT, PRIMARY KEY (w, d, o));

CREATE TABLE order_line (
  w INT, d INT, o INT, line INT, item INT, quantity INT, amount NUMERIC(8,2), info TEXT,
  delivered_at TIMESTAMPTZ,
  PRIMARY KEY (w, d, o, line)
);
