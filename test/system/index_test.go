package system

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// TestKillIndexes kills the server during an index backfill with concurrent writes. After the
// restart the build resumes, and the completed index matches the table. An index that was being
// dropped is removed.
func TestKillIndexes(t *testing.T) {
	t.Parallel()
	const rounds, rows = 4, 60_000
	k, seed := newKillRig(t), seed.Of(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	k.start()
	k.sql(fmt.Sprintf(`CREATE TABLE items (id INTEGER PRIMARY KEY, n INTEGER, note TEXT); INSERT INTO items SELECT i, i %% 1000, 'x' FROM range(%d) t(i)`, rows))
	cut := 0
	for round := 0; round < rounds || cut == 0; round++ {
		if round == 10*rounds {
			t.Fatal("no build was cut off")
		}
		name := fmt.Sprint("by_n", round)
		var load sync.WaitGroup
		for _, sql := range []string{"CREATE INDEX " + name + " ON items (n, note)", "UPDATE items SET n = n + 1000 WHERE id < 20000 AND n < 1000"} {
			// The server may be killed before it responds.
			load.Go(func() { _, _ = k.server.SQL(t.Context(), sql) })
		}
		state := func() string {
			found := k.sql("SELECT state FROM system.indexes WHERE name = '" + name + "'")[0].Rows
			if len(found) == 0 {
				return ""
			}
			return string(found[0][0])
		}
		for state() == "" {
			time.Sleep(time.Millisecond)
		}
		// the build is killed at a random moment
		time.Sleep(time.Duration(rnd.IntN(40)) * time.Millisecond)
		if state() != `"ready"` {
			cut++
		}
		k.server.Kill()
		load.Wait()
		k.verify()
		k.start()
		k.eventually("the index is complete", func() bool { return state() == `"ready"` })
		if path := string(k.sql("EXPLAIN SELECT id FROM items WHERE n = 7")[0].Rows[0][1]); path != fmt.Sprintf("%q", "index "+name) {
			t.Errorf("round %d: rows are found by %s", round, path)
		}
		for _, n := range []int{0, rnd.IntN(2000), 1999} {
			by := k.sql(fmt.Sprintf("SELECT count(*) FROM items WHERE n = %d; SELECT count(*) FROM items WHERE n + 0 = %d", n, n))
			if byIndex, byScan := string(by[0].Rows[0][0]), string(by[1].Rows[0][0]); byIndex != byScan {
				t.Errorf("round %d: %s rows with n = %d in the index, %s in the table", round, byIndex, n, byScan)
			}
		}
		k.sql("DROP INDEX " + name + "; UPDATE items SET n = n - 1000 WHERE n >= 1000")
	}
	k.server.Kill()
	k.verify()
}
