package system

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// TestKillTableAs kills the server while CREATE TABLE AS populates a table. Afterward the table
// either exists with all of its rows or has been removed completely.
func TestKillTableAs(t *testing.T) {
	t.Parallel()
	const rounds, rows = 3, 60_000
	k, seed := newKillRig(t), seed.Of(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	k.start()
	cut := 0
	for round := 0; round < rounds || cut == 0; round++ {
		if round == 10*rounds {
			t.Fatal("no table was cut off")
		}
		name := fmt.Sprint("copy", round)
		create := fmt.Sprintf("CREATE TABLE %s (PRIMARY KEY (id)) AS SELECT i AS id, 'x' AS note FROM range(%d) t(i)", name, rows)
		answered := make(chan bool, 1)
		go func() {
			_, err := k.server.SQL(t.Context(), create)
			answered <- err == nil
		}()
		k.eventually("the table is being filled", func() bool { return k.remains() || k.has(name) })
		time.Sleep(time.Duration(rnd.IntN(100)) * time.Millisecond)
		k.server.Kill()
		done := <-answered
		k.verify()
		k.start()
		k.eventually("what was not finished is gone", func() bool { return !k.remains() })
		switch {
		case k.has(name):
			if got := string(k.sql("SELECT count(*) FROM " + name)[0].Rows[0][0]); got != strconv.Itoa(rows) {
				t.Errorf("round %d: %s has %s rows of %d", round, name, got, rows)
			}
		case done:
			t.Errorf("round %d: %s was acknowledged and is gone", round, name)
		default:
			cut++
			k.sql(create)
		}
	}
	k.server.Kill()
	k.verify()
}

func (k *killRig) has(table string) bool {
	return len(k.sql("SELECT 1 FROM system.tables WHERE name = '" + table + "'")[0].Rows) > 0
}

// remains reports whether a hidden, incomplete table exists.
func (k *killRig) remains() bool {
	return len(k.sql("SELECT 1 FROM system.tables WHERE name LIKE '\\_%' ESCAPE '\\'")[0].Rows) > 0
}
