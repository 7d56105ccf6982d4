package query

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// lookupShapes are joins, each with the paths that its EXPLAIN must show.
var lookupShapes = [][]string{
	{"SELECT a.k, b.v, a.s FROM a JOIN b ON b.id = a.k", "a by index a_k", "b by primary key"},
	{"SELECT x.k, y.v, y.s FROM a x JOIN a y ON x.k = y.k AND x.v <= y.v WHERE y.s <> 'a'", "a by index a_k", "a#2 by index a_k"},
	{"SELECT x.k, y.v, x.s FROM a x LEFT JOIN a y ON y.id = x.k AND x.v < y.v", "a by index a_k", "a#2 by primary key"},
	{"SELECT b.k, y.v, y.s FROM b LEFT JOIN (SELECT k, v + 1 AS v, s FROM a WHERE v > 0) y ON y.k = b.id", "a by index a_k"},
	{"SELECT k, v, s FROM a WHERE NOT EXISTS (SELECT 1 FROM b WHERE b.id = a.k AND b.s = 'a')", "a by index a_k", "b by primary key"},
	{"SELECT a.k, d.v, a.s FROM a JOIN d ON d.k = a.id", "a by primary key", "d by primary key prefix"},
	{"SELECT b.k, d.v, b.s FROM b JOIN d ON d.v = b.id", "d by foreign key d_v"},
	{"SELECT a.k, d.v, a.s FROM a JOIN d ON d.u = a.k AND d.k % 2 = a.id % 2", "d by unique key d_u"},
	{"SELECT x.k, y.v, 'x' AS s FROM d x JOIN d y ON x.s = y.s", "d by index d_s", "d#2 by index d_s"},
	{"SELECT a.k, sum(c.v)::BIGINT AS v, min(b.s) AS s FROM c JOIN a ON a.k = c.k JOIN b ON b.id = a.id AND b.s = a.s GROUP BY 1", "b by primary key"},
	{"SELECT a.k, g.v, a.s FROM a JOIN m9 g ON g.k = a.k", "m9 by primary key"},
	{"SELECT a.k, b.v, a.s FROM a JOIN b ON b.id = a.k AND b.s = a.s", "a by index a_k", "b by primary key"},
}

// lookupFuzzer adds indexes, and the table d with constraints and long keys.
type lookupFuzzer struct{ *viewFuzzer }

func newLookupFuzzer(s *stack, rng *rand.Rand) lookupFuzzer {
	f := lookupFuzzer{newViewFuzzer(s, rng)}
	f.exec(`CREATE TABLE parent (id INT PRIMARY KEY); INSERT INTO parent SELECT range FROM range(4);
		CREATE TABLE d (k INT, s TEXT, v INT CONSTRAINT d_v REFERENCES parent, u INT CONSTRAINT d_u UNIQUE, PRIMARY KEY (k, s)) WITH (partitions = 3)`)
	f.exec(f.transactions(3) + "CREATE INDEX a_k ON a (k); CREATE INDEX d_s ON d (s)")
	return f
}

// transactions returns transactions that each change several tables, some of them twice.
func (f lookupFuzzer) transactions(n int) (sql string) {
	for range n {
		k, i := f.IntN(3), f.IntN(4)
		s := []string{"'a'", "'b'", "repeat('a', 1100) || 'x'", "repeat('a', 1100) || 'y'"}[i]
		sql += fmt.Sprintf("BEGIN; %s; %s; DELETE FROM d WHERE u = %d; INSERT OR REPLACE INTO d VALUES (%d, %s, %d, %[3]d); COMMIT; ",
			f.write(), f.write(), f.IntN(8), k, s, f.IntN(4))
	}
	return sql
}

// defineAll builds the views during other writes.
func (f lookupFuzzer) defineAll() {
	for i, shape := range lookupShapes {
		writes, done := f.transactions(2), make(chan error)
		go func() { _, err := f.run(writes); done <- err }()
		f.define(shape[0], 0)
		f.must(<-done)
		plan := f.exec(fmt.Sprint("EXPLAIN MATERIALIZED VIEW m", i)).lines()
		for _, path := range shape[1:] {
			if !strings.Contains(plan, "default."+path+"\n") {
				f.Errorf("%s\ndoes not read %s:\n%s", shape[0], path, plan)
			}
		}
	}
}

// lookupChanges replace and then remove all paths but the primary keys.
var lookupChanges = []string{
	"ALTER TABLE a ADD COLUMN w INT DEFAULT 1; ALTER TABLE a DROP COLUMN w",
	"CREATE INDEX a_k2 ON a (k); DROP INDEX a_k",
	"BEGIN; UPDATE a SET k = (k + 1) % 5; DROP INDEX a_k2; UPDATE b SET v = 1; COMMIT",
	"DROP INDEX d_s; ALTER TABLE d DROP CONSTRAINT d_v; ALTER TABLE d DROP CONSTRAINT d_u",
}

func TestRandomLookupJoins(t *testing.T) {
	suite.Long(t)
	rng := seed.Rand(t)
	for range seed.Count(t, 1) {
		s := openOn(t, 1, vfs.NewCrashableMem())
		recording := s.record()
		f := newLookupFuzzer(s, rng)
		f.defineAll()
		f.compare()
		f.expectRows("SELECT max(state_entries) FROM system.materialized_views WHERE name IN ('m0', 'm1', 'm2', 'm4', 'm10')", "0\n")
		for _, change := range lookupChanges {
			f.exec(f.transactions(3) + change + "; " + f.transactions(2))
			if *recordViews == "" {
				f.crash(1)
			}
			f.compare()
			f.checkStateCount()
		}
		if got := f.verifyAll(); strings.Count(got, ", recomputed") != len(lookupShapes) {
			t.Errorf("not all views were recomputed:\n%s", got)
		}
		recording.save(s)
	}
}
