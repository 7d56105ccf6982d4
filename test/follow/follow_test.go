package follow

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

var (
	onlyMigrations = flag.String("migrations", "", "run only the kinds of migrations that match this regular expression")
	withKills      = flag.Bool("kills", true, "kill Kalam and PostgreSQL")
)

// combination is the configuration of one run.
type combination struct {
	programs  string // the directory of PostgreSQL's programs; empty for the default installation
	trigger   bool   // the event trigger is installed
	allTables bool   // the publication is FOR ALL TABLES instead of a list
	viaRoot   bool   // the initial value of publish_via_partition_root
}

func TestRandomMigrations(t *testing.T) {
	suite.Needs(t, "PostgreSQL")
	if os.Getenv("KALAM_BINARY") == "" {
		t.Fatal("set KALAM_BINARY to the result of make build")
	}
	base := seed.Of(t)
	var runs sync.WaitGroup // the runs mostly wait, so -parallel does not limit them
	for i, name := range []string{"default-plain", "default-trigger", "newer-plain", "newer-trigger"} {
		n := uint64(i)
		c := combination{trigger: n%2 == 1, allTables: (base+n+n/2)%2 == 0, viaRoot: (base/2+n/2)%2 == 0}
		runs.Go(func() {
			t.Run(name, func(t *testing.T) {
				if n >= 2 {
					c.programs = newerPostgres(t)
				}
				t.Logf("KALAM_SEED=%d, %+v", base, c)
				follow(t, c, rand.New(rand.NewPCG(base, n)))
			})
		})
	}
	runs.Wait()
}

func newerPostgres(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("NEWER_POSTGRES")
	if dir == "" {
		t.Skip("NOT RUN on PostgreSQL 18: set NEWER_POSTGRES to the directory of its programs, as make follow does")
	}
	return dir
}

func follow(t *testing.T, c combination, random *rand.Rand) {
	t.Helper()
	r := newRig(t, c, random)
	first := random.IntN(2)
	for round := range seed.Count(t, 3) {
		r.journal.note("tester", fmt.Sprintf("-- round %d", round+1))
		r.runRound([]func(){r.killKalam, r.crashSource}[(first+round)%2])
		r.checkQuietPoint()
		if t.Failed() {
			return
		}
	}
	r.verify()
}

// fork returns a generator for another goroutine, or for work whose number of draws may vary.
func fork(random *rand.Rand) *rand.Rand {
	return rand.New(rand.NewPCG(random.Uint64(), random.Uint64()))
}

func pick[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }
