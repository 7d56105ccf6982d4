-- Definitions whose translations differ much from their text.
CREATE TABLE samples (
  id bigint PRIMARY KEY CHECK (id % 100 BETWEEN 0 AND 50),
  a int, b int CHECK (a / b < 10),
  price numeric(8, 2) CHECK (price * 1.19 > 0 AND price / 3 < 1000),
  code varchar(10) CHECK (code IN ('a_b', 'c')) CHECK (code LIKE 'a\_%' OR code ~ '^[c-e]+$') CHECK (trim(code) <> ''),
  label text GENERATED ALWAYS AS (upper(code) || '-' || coalesce(a, 0)::text) STORED,
  mail text CHECK (mail ~* '^[a-z\d._-]+@[^@\s]+\..{2,}$'),
  doc jsonb CHECK (doc ->> 'k' IS DISTINCT FROM 'x' AND (doc -> 'n')::int > 0),
  mood mood CHECK (mood > 'sad'),
  day date DEFAULT current_date CHECK (day > '2000-01-01'),
  due timestamptz DEFAULT now() + interval '1 day'
) WITH (partitions = 3, history = '2 days');
CREATE VIEW summary (month, mean, quotient, mark) AS
  WITH good AS (SELECT * FROM samples WHERE mood <> 'sad'::mood)
  SELECT to_char(day, 'YYYY-MM'), round(avg(price), 1), max(a / b), '*/*/ ' || string_agg(label, ',' ORDER BY a DESC) FROM good GROUP BY 1;
CREATE VIEW relations AS SELECT oid::regclass::text AS name FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind = 'r';
CREATE POLICY known ON samples USING (a IN (SELECT id FROM customers WHERE email = current_user) AND b / 2 > 0);
-- Definitions in Kalam's dialect.
CREATE VIEW plain AS SELECT * FROM kalam_sql('SELECT code, count(*), sum(a + id) FROM samples WHERE price > 1 GROUP BY code ORDER BY code DESC') q(code, n, total);
CREATE VIEW halves AS SELECT * FROM kalam_sql('SELECT a / 2 FROM samples') q(half);
CREATE TABLE private (id bigint PRIMARY KEY DEFAULT snowflake_id(), n int CHECK (kalam_sql('n / 2 > 0')::boolean)) WITH (type = 'user');
CREATE TOPIC clicks;
