package postgrescompat

import "testing"

func TestDumpRestoresRequiredKeysAndCalls(t *testing.T) {
	t.Parallel()
	s, again, postgres := startKalam(t), startKalam(t), startPostgres(t)
	s.psql(`CREATE TABLE events (stream text, version bigint, CONSTRAINT named PRIMARY KEY (stream, version)) WITH (type = 'events');
		CREATE TABLE clicks (page text PRIMARY KEY) WITH (type = 'stream');
		CREATE TABLE seats (n int, "Room" int, PRIMARY KEY (n, "Room")) WITH (partition_by = 'Room');
		CREATE FUNCTION joined(text[]) RETURNS text IMMUTABLE LANGUAGE sql AS $$SELECT array_to_string($1, ' ')$$;
		CREATE TABLE posts (id int PRIMARY KEY, tags text[], line text GENERATED ALWAYS AS (joined(tags)) STORED);
		CREATE INDEX ON posts (joined(tags));
		INSERT INTO events (stream) VALUES ('b'), ('a'), ('b'); INSERT INTO posts VALUES (1, '{a,b}')`)
	again.psql(s.run("pg_dump", "-O"))
	s.equal(again.dump(), s.dump())
	const appended, sorted = "SELECT * FROM events ORDER BY _offset", "SELECT * FROM events, posts ORDER BY 1, 2"
	s.equal(again.psql(appended), s.psql(appended))
	postgres.psql(s.run("pg_dump", "-O", "-d", "options=-ckalam.table_options=off"))
	s.equal(postgres.psql(sorted), s.psql(sorted))
}

func TestDumpKeepsAMaterializedViewProtected(t *testing.T) {
	t.Parallel()
	s, again := startKalam(t), startKalam(t)
	s.psql(`CREATE ROLE ann; CREATE TABLE t (id int PRIMARY KEY, owner text); INSERT INTO t VALUES (1, 'ann'), (2, 'bob');
		CREATE MATERIALIZED VIEW m AS SELECT id, owner FROM t; CREATE POLICY own ON m USING (owner = current_user);
		CREATE VIEW v AS SELECT * FROM m; GRANT SELECT ON v TO ann;
		CREATE MATERIALIZED VIEW middle AS SELECT median(id) FROM t; ALTER TABLE middle ENABLE ROW LEVEL SECURITY`)
	const count = "SET ROLE ann; SELECT count(*) FROM v"
	s.equal(s.psql(count), "1")
	again.psql("CREATE ROLE ann; " + s.run("pg_dump"))
	s.equal(again.psql(count), "0")
	s.equal(again.psql("SELECT count(*) FROM m, middle"), "2")
	s.equal(again.psql("SELECT count(*) FROM pg_class WHERE relrowsecurity"), "2")
}

func TestDumpKeepsTimeZones(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	s.psql(`CREATE TABLE u (at timestamptz CHECK (at::date = '2024-03-31')); INSERT INTO u VALUES ('2024-03-31 23:30Z');
		CREATE MATERIALIZED VIEW in_utc AS SELECT at::date AS day FROM u;
		SET timezone = 'Europe/Paris';
		CREATE FUNCTION day_of(timestamptz) RETURNS date IMMUTABLE LANGUAGE sql AS 'SELECT $1::date';
		CREATE DOMAIN april AS timestamptz CHECK (extract(month FROM VALUE) = 4) CHECK (VALUE >= '2024-04-01');
		CREATE TABLE t (id int PRIMARY KEY, at april CHECK (at::date >= '2024-04-01') CHECK (day_of(at) >= '2024-04-01'),
			hour text GENERATED ALWAYS AS (to_char(at, 'HH24')) STORED, day date GENERATED ALWAYS AS (day_of(at)) STORED);
		CREATE UNIQUE INDEX ON t ((at::date)) WHERE extract(hour FROM at) < 12;
		CREATE VIEW v AS SELECT id, at::date AS day FROM t WHERE at >= '2024-04-01';
		CREATE MATERIALIZED VIEW direct AS SELECT id, date_trunc('day', at) AS start FROM t;
		CREATE MATERIALIZED VIEW indirect AS SELECT * FROM v;
		CREATE TABLE shifts (at timestamptz); ALTER TABLE shifts ENABLE ROW LEVEL SECURITY;
		CREATE POLICY plain ON shifts USING (at::date = '2024-04-01');
		CREATE POLICY inlined ON shifts AS RESTRICTIVE USING (day_of(at) = '2024-04-01' AND at >= '2024-04-01');
		INSERT INTO t VALUES (1, '2024-04-01 00:30'); INSERT INTO shifts VALUES ('2024-04-01 00:30'), ('2024-04-02 00:30')`)
	for _, zone := range []string{"UTC", "Europe/Paris", "Asia/Tokyo"} {
		again, set := startKalam(t), "SET timezone = '"+zone+"';"
		again.psql(set + s.run("pg_dump", "-O", "-d", "options=-ctimezone="+zone))
		s.equal(again.dump(), s.dump())
		again.psql(`CREATE ROLE ann; GRANT SELECT ON shifts TO ann; INSERT INTO t VALUES (2, '2024-04-01 05:00Z') ON CONFLICT DO NOTHING;
			DO $$ BEGIN
				ASSERT (SELECT string_agg(concat(hour, ' ', day), ',') FROM t) = '00 2024-04-01';
				ASSERT (SELECT day FROM in_utc) = '2024-03-31' AND (SELECT day FROM v) = '2024-03-31';
				ASSERT (SELECT start FROM direct) = '2024-03-31 22:00Z' AND (SELECT day FROM indirect) = '2024-04-01';
				SET ROLE ann;
				ASSERT (SELECT array_agg(at) FROM shifts) = '{2024-03-31 22:30Z}';
			END $$`)
	}
}

func TestReaderOfAllDataTakesCompleteDump(t *testing.T) {
	t.Parallel()
	s := startKalam(t)
	s.psql(`CREATE ROLE app; CREATE ROLE other; CREATE USER backup BYPASSRLS IN ROLE pg_read_all_data;
		CREATE SCHEMA s AUTHORIZATION other; CREATE TYPE s.mood AS ENUM ('fine');
		CREATE TABLE t (id serial PRIMARY KEY, n int); INSERT INTO t (n) VALUES (1);
		CREATE VIEW grouped AS SELECT id, n FROM t GROUP BY id; CREATE MATERIALIZED VIEW a AS SELECT id FROM t;
		CREATE FUNCTION s.f() RETURNS int SECURITY DEFINER LANGUAGE sql AS 'SELECT 1'; CREATE VIEW calling AS SELECT s.f();
		REVOKE ALL ON FUNCTION s.f FROM PUBLIC; GRANT EXECUTE ON FUNCTION s.f TO app;
		GRANT SELECT, UPDATE (n) ON t TO app; GRANT SELECT ON grouped TO other; GRANT USAGE ON SCHEMA s TO app;
		ALTER DEFAULT PRIVILEGES IN SCHEMA s GRANT SELECT ON TABLES TO app;
		CREATE TABLE mine (id int PRIMARY KEY) WITH (type = 'user'); INSERT INTO mine VALUES (1);
		SELECT cron.schedule('yearly', '0 0 1 1 *', 'SELECT 1')`)
	s.equal(s.dump("--role=backup"), s.dump())
}
