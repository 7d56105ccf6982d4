-- The definitions for TestDump. They run in the schema app, and use every option.
CREATE ROLE staff WITH (requests = 1000, connections = 50, live_queries = 7, body = '1MiB', query_memory = '256MiB', statement = '90s',
  producer_byte_rate = '5MiB', consumer_byte_rate = 1000000);
CREATE ROLE "Odd ""role""; --" BYPASSRLS;
CREATE USER ann PASSWORD 'secret' VALID UNTIL '2999-01-01 10:00:00.5' IN ROLE staff;
CREATE USER bob;
CREATE USER eve;
CREATE USER boss SUPERUSER;
CREATE ROLE everyone;
GRANT everyone TO authenticated;
GRANT monitor, "Odd ""role""; --" TO boss;

CREATE SCHEMA "Ünï ""x"" 'y'";
CREATE TABLE "Ünï ""x"" 'y'"."select; --" ("a b" INT, "from" TEXT CHECK ("from" <> E'\n\\q\n'';'), "$1" BLOB, PRIMARY KEY ("from", "a b"))
  WITH (partitions = 2, partition_by = 'from', sharding = 'hash', retention = '14 days', retention_bytes = '10GB', flush_rows = 5000000000,
    history = '30 days', storage = 'lake', iceberg = true);
CREATE INDEX "by ""$1""" ON "Ünï ""x"" 'y'"."select; --" ("$1", "a b");
CREATE TABLE defaults (
  id INT PRIMARY KEY, a BOOLEAN DEFAULT true, b SMALLINT DEFAULT -32768, c BIGINT DEFAULT -9223372036854775808, d REAL DEFAULT 0.1,
  e DOUBLE DEFAULT 'NaN', f DECIMAL(38,2) DEFAULT -1.5, g NUMERIC DEFAULT 1 / 3, h VARCHAR(9) DEFAULT 'it''s \', i BLOB DEFAULT X'00ff41',
  j DATE DEFAULT 'infinity', k TIME(2) DEFAULT '10:00:00.129', l TIMESTAMP(0) DEFAULT '2020-01-01' CHECK (extract(year FROM l) < 3000),
  m JSON DEFAULT '{"a": [1.50]}',
  n TEXT[] DEFAULT ARRAY['a', NULL], o INT[] DEFAULT ARRAY[]::INT[], p JSON DEFAULT '"text"', q DATE[] DEFAULT ARRAY[DATE '2020-01-01'],
  r TEXT DEFAULT current_user_id(), s TEXT DEFAULT current_role(), t UUID DEFAULT jwt('a''b')::UUID, u DOUBLE DEFAULT 1e-300);
CREATE TABLE readings (id BIGINT DEFAULT snowflake_id(), u UUID DEFAULT uuid_v7(), l TEXT DEFAULT ulid(), at TIMESTAMPTZ DEFAULT now())
  WITH (type = 'stream', ttl = '36h', retention = 'unlimited', dead_letters = true);
CREATE TABLE checked (id INT PRIMARY KEY, s TEXT, at TIMESTAMP, doc JSON, tags TEXT[], n DECIMAL(9,2),
  CHECK (s ~ 'b' AND s !~* 'X' AND s NOT LIKE 'a!%' ESCAPE '!' OR s SIMILAR TO 'c+'), CHECK (id BETWEEN -1 AND 99 AND id // 2 NOT IN (7, 8)),
  CHECK (at::TIMESTAMP(0) = at AND at + INTERVAL '1 day' > '2020-01-01'),
  CHECK (s::VARCHAR(3) <> ''), CHECK (doc->'a'->>'b' IS DISTINCT FROM 'x'), CHECK ('a' = ANY(tags) AND tags[1] <> 'z'), CHECK (starts_with(trim(s), substring(s FROM 1 FOR 1))),
  CHECK (CASE WHEN n > 1.50 THEN coalesce(TRY_CAST(s AS INT), 1) > 0 ELSE n::NUMERIC / 3 < 9 END));
CREATE TABLE events (cart TEXT, version BIGINT, PRIMARY KEY (cart, version)) WITH (type = 'events', retention = '1h', local_retention = '7 days');
CREATE TABLE notes (id INT PRIMARY KEY, body TEXT) WITH (type = 'user');
CREATE INDEX ON notes (body);
CREATE INDEX by_user ON notes (_user);
CREATE INDEX across_users ON notes (body, _user);
ALTER TABLE notes ADD CHECK (id > 0 AND id <> 2 AND id <> 3 AND (id <> 4 AND id <> 5) AND id <> 6 AND id <> 7);
CREATE TOPIC "a.b" WITH (partitions = 20, "cleanup.policy" = 'compact,delete', "retention.ms" = 5000, preallocate = true, ttl = '3 days');
ALTER TABLE kafka."a.b" SET (retention = '2h');
CREATE TOPIC "app.readings.dead_letters";

CREATE TABLE members (room TEXT, who TEXT, PRIMARY KEY (room, who));
CREATE TABLE posts (id INT PRIMARY KEY, gone INT, room TEXT, text VARCHAR(5) CHECK (text <> ''));
CREATE INDEX by_text ON posts (text);
CREATE POLICY "in room" ON posts FOR SELECT TO staff, bob
  USING ('é' <> '' AND EXISTS (SELECT 1 FROM members WHERE members.room = posts.room AND who = current_user_id()) -- comment
  );
CREATE POLICY small ON posts AS RESTRICTIVE USING (posts.id < 100) WITH CHECK (room ~ 'o');
CREATE POLICY writes ON posts FOR INSERT WITH CHECK (true);
GRANT SELECT (id, text, gone), INSERT (id, room, text) ON posts TO bob;
ALTER TABLE posts RENAME TO messages;
ALTER TABLE messages RENAME COLUMN text TO body;
ALTER TABLE messages DROP COLUMN gone, ALTER COLUMN body TYPE TEXT, ALTER COLUMN body SET NOT NULL, ADD CONSTRAINT positive CHECK (id > 0) NOT VALID;
CREATE POLICY unused ON members USING (false);
ALTER TABLE members DISABLE ROW LEVEL SECURITY;
ALTER TABLE events ENABLE ROW LEVEL SECURITY;

CREATE TABLE items (id INT PRIMARY KEY, name TEXT);
CREATE VIEW z_items AS SELECT *, _offset >= 0 AS stored FROM items -- comment
;
CREATE VIEW default.a_view (one) AS WITH items AS (SELECT * FROM z_items) SELECT id, upper(name), name ~ 'e', (SELECT count(*) FROM members WHERE who <> 'a long text that makes a long column name') FROM items;
CREATE VIEW captured AS SELECT who FROM members WHERE EXISTS (SELECT 1 FROM items WHERE name = room);
CREATE VIEW joined AS FROM items JOIN members m ON items.name = m.room;
CREATE VIEW whole AS TABLE items;
CREATE VIEW twice AS TABLE app.items UNION ALL (TABLE items ORDER BY id LIMIT 1);
CREATE VIEW qualified AS SELECT *, app.items.id AS again FROM app.items;
CREATE VIEW qualified_join AS SELECT * FROM items JOIN members ON app.items.name = app.members.room;
CREATE TABLE pings (ts TIMESTAMPTZ) WITH (type = 'stream');
CREATE MATERIALIZED VIEW hourly_pings WITH (lateness = '1 minute', event_time = 'pings.ts', idle_timeout = '1 hour', ttl = '30 days') AS
  SELECT date_trunc('hour', ts) AS opens, count(*) AS n FROM pings GROUP BY 1;
CREATE MATERIALIZED VIEW z_copy WITH (partitions = 2, budget = 99, sharding = 'numeric') AS SELECT * FROM items;
CREATE MATERIALIZED VIEW pairs AS SELECT i.*, who FROM items i JOIN members ON name = members.room;
CREATE MATERIALIZED VIEW counts (label, PRIMARY KEY (label)) AS SELECT name, count(*) AS n FROM z_copy GROUP BY name;
CREATE OR REPLACE MATERIALIZED VIEW counts (label) WITH (force = true) AS SELECT name, count(*) AS n, max(id) AS top FROM z_copy GROUP BY name;
ALTER TABLE counts RENAME TO a_counts;
CREATE INDEX ON a_counts (n);
CREATE MATERIALIZED VIEW mine AS SELECT *, _user FROM notes;
CREATE MATERIALIZED VIEW totals AS SELECT count(*) AS n FROM notes;
ALTER TABLE totals DISABLE ROW LEVEL SECURITY;
CREATE MATERIALIZED VIEW open_totals AS SELECT n FROM totals;
ALTER TABLE open_totals DISABLE ROW LEVEL SECURITY;
CREATE MATERIALIZED VIEW open_copy AS SELECT n FROM open_totals;
ALTER TABLE totals ENABLE ROW LEVEL SECURITY;
CREATE MATERIALIZED VIEW decoded WITH (decode = 'key, value', ttl = '1h') AS SELECT decode(value) AS v FROM kafka."a.b";
CREATE QUEUE jobs WITH (lease = '1s', attempts = 2, ordered_by = 'name, id') AS SELECT * FROM items;
ALTER TABLE jobs SET (lease = '1500ms');

GRANT SELECT ON items, members, messages, notes, mine, totals, open_totals, events, default.a_view TO staff;
GRANT SELECT ON members, joined TO public;
ALTER VIEW z_items OWNER TO staff;
CREATE MATERIALIZED VIEW periodic WITH (refresh = '1h') AS SELECT median(id) AS m FROM z_items;
CREATE MATERIALIZED VIEW whoami WITH (refresh = '1h') AS SELECT count(*) AS n FROM system.users;
ALTER TABLE whoami OWNER TO ann;
REFRESH MATERIALIZED VIEW whoami;
ALTER TABLE items ADD COLUMN room TEXT DEFAULT 'hidden';
ALTER TABLE notes ADD COLUMN later INT;
GRANT SUBSCRIBE, SELECT (id) ON items TO eve;
REVOKE SELECT (id) ON items FROM eve;
ALTER TABLE items SET (private_history = true);
GRANT HISTORY ON items TO staff;
ALTER DEFAULT PRIVILEGES IN SCHEMA app GRANT SELECT, HISTORY ON TABLES TO staff;
ALTER DEFAULT PRIVILEGES FOR ROLE ann GRANT USAGE ON SEQUENCES TO public;
GRANT ALL ON SCHEMA kafka TO bob;
GRANT CREATE ON SCHEMA default TO everyone;
ALTER SCHEMA "Ünï ""x"" 'y'" OWNER TO "Odd ""role""; --";
ALTER TABLE readings OWNER TO ann;

CREATE SEQUENCE "it's" AS INTEGER INCREMENT -2 CYCLE;
CREATE TABLE numbered (
  id SERIAL, n INT GENERATED ALWAYS AS IDENTITY (START 5), m INT DEFAULT nextval('"it''s"'),
  half DECIMAL(8,2) GENERATED ALWAYS AS (n / 2.0) STORED
);
SELECT nextval('numbered_n_seq'), setval('"it''s"', -9, false);
GRANT USAGE ON SEQUENCE numbered_id_seq TO public;
COMMENT ON COLUMN numbered.half IS 'it''s half';
