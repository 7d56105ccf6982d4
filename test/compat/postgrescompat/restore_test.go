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
