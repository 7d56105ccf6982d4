-- One statement in each line. The script runs twice: as it is, and with each paragraph as a transaction.
CREATE TABLE __posts (id int PRIMARY KEY, _order int, title varchar, code char(3), doc jsonb, tags text[]) WITH (fillfactor = 90);
INSERT INTO __posts VALUES (1, 2, 'a', 'x', '{}', '{a}'), (2, 1, 'b', 'y', '[]', '{}');
CREATE INDEX ON __posts (title);
CREATE INDEX ON __posts (title varchar_pattern_ops);
CREATE INDEX newest ON __posts USING btree (_order DESC, id NULLS FIRST) INCLUDE (title);
CREATE INDEX hashed ON __posts USING hash (_order);
CREATE INDEX docs ON __posts USING gin (doc jsonb_path_ops);
CREATE INDEX tagged ON __posts (tags);
CREATE UNIQUE INDEX one ON __posts (title DESC NULLS LAST) INCLUDE (_order);
SELECT indexdef FROM pg_indexes WHERE tablename = '__posts' ORDER BY indexname;
CREATE INDEX ON __posts (lower(title)) WITH (fillfactor = 70);
CREATE INDEX a23456789012345678901234567890123456789012345678901234567890123 ON __posts (_order) WHERE title <> 'a';
SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = '__posts'::regclass AND attnum > 0 ORDER BY attnum;

SELECT id, code, code = 'x ', length(code) FROM __posts WHERE _order = 2;
SELECT id FROM __posts ORDER BY _order DESC LIMIT 1;
ALTER INDEX newest RENAME TO latest;
ALTER INDEX one RENAME TO single;
ALTER INDEX __posts_pkey RENAME TO posts_key;
ALTER INDEX docs RENAME TO single; -- fails
ALTER TABLE __posts RENAME title TO headline;
SELECT indexname FROM pg_indexes WHERE tablename = '__posts' ORDER BY 1;
CREATE VIEW headlines AS SELECT headline FROM __posts;
ALTER TABLE __posts DROP headline; -- fails
ALTER TABLE __posts DROP headline CASCADE, SET (autovacuum_enabled = false), ALTER doc SET STORAGE MAIN;
DROP INDEX docs, missing; -- fails
DROP INDEX IF EXISTS docs, missing;
SELECT indexname FROM pg_indexes WHERE tablename = '__posts' ORDER BY 1;
DROP VIEW IF EXISTS headlines;
DROP VIEW __posts; -- fails
CREATE TABLE IF NOT EXISTS __posts (id int);
ALTER TABLE __posts DROP IF EXISTS headline, DROP CONSTRAINT IF EXISTS c, ADD IF NOT EXISTS id int;

-- Tables that reference each other.
CREATE TABLE a (id serial PRIMARY KEY, b int);
CREATE TABLE b (id serial PRIMARY KEY, a int REFERENCES a ON DELETE RESTRICT);
CREATE TABLE c (a int NOT NULL REFERENCES a ON DELETE SET NULL);
INSERT INTO a (b) VALUES (1); INSERT INTO b (a) VALUES (1); INSERT INTO c VALUES (1);
ALTER TABLE a ADD FOREIGN KEY (b) REFERENCES b;

TRUNCATE a, b; -- fails
TRUNCATE a, b, c, a;
INSERT INTO a DEFAULT VALUES RETURNING id;
INSERT INTO b (a) VALUES (2) RETURNING id;
TRUNCATE a RESTART IDENTITY CASCADE;
INSERT INTO b DEFAULT VALUES RETURNING id;
ALTER TABLE c ALTER CONSTRAINT c_a_fkey DEFERRABLE INITIALLY DEFERRED;
ALTER TABLE a ALTER CONSTRAINT a_pkey DEFERRABLE; -- fails
INSERT INTO c VALUES (1); INSERT INTO a DEFAULT VALUES;

SELECT * FROM a, b, c;
ALTER TABLE a_id_seq OWNER TO root;
ALTER SEQUENCE a_id_seq OWNER TO root;
ALTER TABLE a_id_seq RENAME TO numbers;
DROP TABLE a, b; -- fails
DROP TABLE a, b, c;

-- Type changes.
CREATE TYPE mood AS ENUM ('sad', 'glad');
ALTER TYPE mood OWNER TO root;
CREATE TABLE t (id int PRIMARY KEY, n text NOT NULL UNIQUE, m text, s varchar(9), at timestamp, k bigint DEFAULT 7 CHECK (k > 0) UNIQUE);
CREATE TABLE child (k bigint REFERENCES t (k), t int REFERENCES t ON DELETE CASCADE);
CREATE INDEX ON t (m);
COMMENT ON COLUMN t.n IS 'kept';
INSERT INTO t VALUES (1, '10', 'sad', 'abcd', '2020-01-01 00:00:00.6', 1), (2, '9', NULL, 'ab', NULL, 2);
INSERT INTO child VALUES (2, 1);

ALTER TABLE t ALTER n TYPE int; -- fails
ALTER TABLE t ALTER m TYPE int USING m::int; -- fails
ALTER TABLE t ALTER n TYPE int USING 1; -- fails
ALTER TABLE t ALTER n TYPE int USING NULL; -- fails
ALTER TABLE t ALTER k TYPE int USING k * 2 - 2; -- fails
ALTER TABLE t ALTER k TYPE int USING k + 5; -- fails
ALTER TABLE t ALTER s TYPE varchar(3); -- fails
ALTER TABLE t ALTER s TYPE varchar(4), ALTER id TYPE bigint USING id::bigint;
ALTER TABLE t ALTER n TYPE int USING n::int * 2, ALTER m TYPE mood USING m::mood, ALTER at TYPE timestamp(0), ALTER k TYPE smallint;
ALTER TABLE t ALTER s TYPE varchar(3) USING s::varchar(3);
SELECT * FROM t ORDER BY n + 0;

SELECT *, col_description('t'::regclass, 2) FROM t WHERE m = 'sad';
SELECT column_name, ordinal_position, data_type, is_nullable FROM information_schema.columns WHERE table_name = 't' ORDER BY 2;
INSERT INTO t (id, n) VALUES (3, 20); -- fails
INSERT INTO t (id, n, s) VALUES (3, 3, 'long'); -- fails
UPDATE t SET s = s || s WHERE id = 1; -- fails
INSERT INTO child VALUES (7); -- fails
INSERT INTO t (id, n) VALUES (3, 3) RETURNING k;

-- Added columns.
ALTER TABLE t ADD x int NOT NULL; -- fails
ALTER TABLE t ADD made timestamptz NOT NULL DEFAULT now(), ADD due timestamptz DEFAULT now() + interval '1 day';
ALTER TABLE t ADD u uuid NOT NULL UNIQUE DEFAULT gen_random_uuid(), ADD no serial, ADD twice int GENERATED ALWAYS AS (n * 2) STORED;
INSERT INTO t (id, n, k) VALUES (4, 4, 4);
SELECT min(due - made), max(due - made), count(due), count(DISTINCT u), sum(no), sum(twice) FROM t;
CREATE TABLE e (id int GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY, v text);
ALTER TABLE e ADD x int NOT NULL, ALTER v TYPE jsonb USING v::jsonb;
INSERT INTO e (v) VALUES ('1'); -- fails
ALTER TABLE e ALTER id DROP IDENTITY;
ALTER TABLE e ALTER id TYPE uuid USING gen_random_uuid();
INSERT INTO e VALUES (gen_random_uuid(), '{"a":1}', 1) RETURNING v;

-- Changes of the primary key.
CREATE VIEW ns AS SELECT n FROM t;
ALTER TABLE t DROP CONSTRAINT t_pkey; -- fails
ALTER TABLE t ALTER id TYPE smallint;
INSERT INTO t (id, n, k) VALUES (5, 5, 5) RETURNING no;
INSERT INTO t (id, n, k) VALUES (5, 6, 6); -- fails
ALTER TABLE __posts DROP CONSTRAINT posts_key, ADD PRIMARY KEY (id, _order);
INSERT INTO __posts (id, _order) VALUES (1, 5);

DELETE FROM t WHERE id = 1;
SELECT n, (SELECT count(*) FROM child) FROM ns ORDER BY 1;
SELECT id FROM __posts WHERE _order = 2;
ALTER TABLE t DROP id CASCADE;
SELECT conname FROM pg_constraint WHERE connamespace = 'app'::regnamespace ORDER BY 1;

-- Replacing a model, as dbt does.
CREATE TABLE model AS SELECT 1 AS n;
CREATE VIEW above AS SELECT model.n FROM model;
CREATE VIEW top AS SELECT * FROM above x JOIN above y USING (n);

CREATE TABLE model__tmp AS SELECT 2 AS n;
ALTER TABLE model RENAME TO model__backup;
ALTER TABLE model__tmp RENAME TO model;
CREATE VIEW above__tmp AS SELECT n FROM model;
ALTER TABLE above RENAME TO above__backup;
ALTER VIEW above__tmp RENAME TO top; -- fails
ALTER VIEW above__tmp RENAME TO above;
ALTER TABLE above OWNER TO root;
SELECT * FROM top, above;

SELECT * FROM top, above;
ALTER VIEW model RENAME TO other; -- fails
DROP TABLE IF EXISTS above; -- fails
DROP TABLE model__backup; -- fails
DROP VIEW above__backup, top;
DROP TABLE IF EXISTS model__backup, model CASCADE;
SELECT viewname FROM pg_views WHERE schemaname = 'app';
GRANT USAGE ON SCHEMA app TO PUBLIC;

-- Writes.
CREATE TABLE w (id int PRIMARY KEY, u text UNIQUE, n int);
INSERT INTO w VALUES (1, 'a', 1), (1, 'b', 2) ON CONFLICT (id) DO UPDATE SET n = excluded.n; -- fails
INSERT INTO w VALUES (1, 'a', 1), (2, 'a', 2) ON CONFLICT (u) DO UPDATE SET n = excluded.n; -- fails
INSERT INTO w VALUES (1, NULL, 1), (2, NULL, 2) ON CONFLICT (u) DO UPDATE SET n = excluded.n;
INSERT INTO w VALUES (1, 'a', 5) ON CONFLICT (id) DO UPDATE SET id = excluded.id, n = excluded.n RETURNING *;
INSERT INTO w VALUES (1, 'a', 6) ON CONFLICT (id) DO UPDATE SET id = w.id RETURNING *;
INSERT INTO w SELECT id + 1, u, n FROM w FOR UPDATE ON CONFLICT DO NOTHING RETURNING id;
ALTER TABLE w RENAME TO old;
CREATE TABLE w (id int PRIMARY KEY);
SELECT tablename, indexname FROM pg_indexes WHERE tablename IN ('w', 'old') ORDER BY 2;

-- Checks follow the types of their columns.
CREATE TABLE rc (id int PRIMARY KEY, a int, b numeric(10,2), c int CHECK (c > 0.5), h int CHECK (h / 2 <= 1), CHECK (a <= b));
INSERT INTO rc VALUES (1, 10, 10, 1, 3);
ALTER TABLE rc ALTER a TYPE numeric(10,2);
INSERT INTO rc (id, a, b) VALUES (2, 10.4, 10); -- fails
ALTER TABLE rc ALTER c TYPE bigint;
INSERT INTO rc (id, c) VALUES (2, 50000000000);
INSERT INTO rc (id, c) VALUES (3, 0); -- fails
ALTER TABLE rc ALTER h TYPE numeric; -- fails
UPDATE rc SET h = 2;
ALTER TABLE rc ADD CONSTRAINT later CHECK (h < 1.5) NOT VALID;
ALTER TABLE rc ALTER h TYPE float8;
INSERT INTO rc (id, h) VALUES (3, 1.6); -- fails
SELECT conname, convalidated FROM pg_constraint WHERE conrelid = 'rc'::regclass ORDER BY 1;

-- Django's usual type changes.
CREATE TABLE rj (id serial PRIMARY KEY, a int DEFAULT 4 CHECK (a >= 0), s varchar(5) CHECK (s ~ '^a'), p numeric(5,2) CHECK (p >= 0), k smallint CHECK (k IN (1, 2) AND k BETWEEN 0 AND a + 1));
CREATE UNIQUE INDEX ON rj (lower(s)) WHERE a > 0;
INSERT INTO rj (s, p, k) VALUES ('a', 1, 1);
ALTER TABLE rj ALTER a TYPE bigint USING a::bigint, ALTER s TYPE varchar(9), ALTER p TYPE numeric(9,3), ALTER id TYPE bigint, ALTER k TYPE int;
INSERT INTO rj (s) VALUES ('abcdefg') RETURNING *;
INSERT INTO rj (a) VALUES (-1); -- fails

-- Defaults are converted like rows.
CREATE TABLE rd (id int PRIMARY KEY, i interval DEFAULT '26 hours', n numeric DEFAULT 1.5, b bytea DEFAULT 'ab', r real DEFAULT 1.1, c char(3) DEFAULT 'a', f int DEFAULT 1, l int[] DEFAULT '{1}', d timestamptz DEFAULT now() + interval '3 days');
INSERT INTO rd VALUES (1);
ALTER TABLE rd ADD x int DEFAULT 7;
ALTER TABLE rd ALTER x TYPE bigint;
ALTER TABLE rd ALTER i TYPE time, ALTER n TYPE text, ALTER b TYPE text, ALTER r TYPE numeric(20,10), ALTER c TYPE text, ALTER l TYPE bigint[], ALTER d TYPE date;
ALTER TABLE rd ALTER f TYPE bool USING f::bool; -- fails
ALTER TABLE rd ALTER f DROP DEFAULT, ALTER f SET DEFAULT false, ALTER f TYPE bool USING f::bool;
INSERT INTO rd VALUES (2);
SELECT i, n, b, r, c, f, l, x, d > current_date FROM rd ORDER BY id;

-- Type changes of arrays, of added columns, and beside a policy.
CREATE TABLE ra (id int PRIMARY KEY, l varchar(2)[] DEFAULT '{a}' CHECK (cardinality(l) > 0), c char(2) DEFAULT 'a', p int, f float8 DEFAULT 1e-7, d date CHECK (d > '2020-01-01'));
CREATE POLICY p ON ra USING (p > 0.5);
INSERT INTO ra VALUES (1);
ALTER TABLE ra ALTER l TYPE varchar(4)[], ALTER c TYPE varchar(4), ALTER f TYPE numeric(12,8);
ALTER TABLE ra ADD n int NOT NULL DEFAULT 2 CHECK (n * 1.5 > 0);
ALTER TABLE ra ALTER n TYPE numeric(14,2), ALTER n DROP DEFAULT;
INSERT INTO ra (id, n) VALUES (2, 0.1);
SELECT * FROM ra ORDER BY id;
