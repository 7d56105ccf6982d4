package pgdialect

import "testing"

// A function that only a query can call converts the current rows, once.
func TestUsingCallsFunctionForCurrentRows(t *testing.T) {
	c := connect(t, startKalam(t))
	expect(t, c, `CREATE TABLE t (id int PRIMARY KEY, v text); CREATE TABLE s (v text) WITH (type = 'stream');
		CREATE TABLE drafts (id int PRIMARY KEY, v text) WITH (type = 'user'); CREATE USER ann; GRANT ALL ON drafts TO ann;
		CREATE FUNCTION lenient(v text) RETURNS int LANGUAGE plpgsql AS 'BEGIN RETURN v::int; EXCEPTION WHEN others THEN RETURN -1; END';
		CREATE FUNCTION meddles(v text) RETURNS int LANGUAGE plpgsql AS 'BEGIN INSERT INTO t VALUES (2, v); RETURN 0; END'`, "[]")
	expect(t, c, "INSERT INTO t VALUES (1, 'x')", "[]")
	expect(t, c, "ALTER TABLE s ALTER v TYPE int USING lenient(v)", "0A000")
	expect(t, c, "ALTER TABLE t ALTER v TYPE int USING meddles(v)", "55006")
	expect(t, c, "ALTER TABLE t ALTER v TYPE int USING lenient(v)", "[]")
	expect(t, c, "SELECT id, v FROM CHANGES(t) ORDER BY _offset", "[[1 ] [1 -1]]")

	expect(t, c, "SET ROLE ann; INSERT INTO drafts VALUES (1, '7')", "[]")
	expect(t, c, "RESET ROLE; ALTER TABLE drafts ALTER v TYPE int USING lenient(v)", "[]")
	expect(t, c, "SET ROLE ann; SELECT v + 1 FROM drafts", "[[8]]")
}
