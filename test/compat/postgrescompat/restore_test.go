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
