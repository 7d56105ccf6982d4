package query

import "testing"

// The index does not wait for the transactions that begin after it, so they must adopt it.
func TestTransactionAdoptsConcurrentKey(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	first, indexer, ann := s.migrator("root"), s.migrator("root"), s.migrator("ann")
	continuing, committing := s.migrator("root"), s.migrator("root")
	first.script(`CREATE USER ann; CREATE TABLE t (id INT PRIMARY KEY, v INT); GRANT ALL ON t TO ann; INSERT INTO t VALUES (1, 1), (2, 2)
		BEGIN; INSERT INTO t VALUES (3, 3)`)
	wait := indexer.blocked("CREATE UNIQUE INDEX CONCURRENTLY ON t (v)")
	ann.script("BEGIN; DELETE FROM t WHERE id = 1; INSERT INTO t VALUES (4, 4)")
	continuing.script("BEGIN; INSERT INTO t VALUES (7, 2)")
	committing.script("BEGIN; INSERT INTO t VALUES (8, 2)")
	first.script("COMMIT")
	wait()
	ann.script("INSERT INTO t VALUES (5, 1), (6, 4) ON CONFLICT (v) DO NOTHING RETURNING id => 5\nCOMMIT")
	continuing.script("INSERT INTO t VALUES (9, 9) => serialization_failure")
	committing.script("COMMIT => duplicate_key\nSELECT id FROM t ORDER BY v => 5; 2; 3; 4")
}
