package duck

import (
	"context"
	"crypto/sha256"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/system/cputime"
)

// costOf returns what a snapshot is charged while f runs.
func costOf(t *testing.T, db *DB, f func(*Snapshot)) (cost time.Duration) {
	c, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s := &Snapshot{Conn: c, db: db, number: db.dead.begin()}
	s.ChargeTo(&cost)
	f(s)
	s.Close()
	return cost
}

func TestOtherThreadsOfAQueryAreCharged(t *testing.T) {
	timed, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	const part = "SELECT count(DISTINCT md5(range::TEXT)) FROM range(100000)"
	for threads, ctx := range map[int]context.Context{1: timed, 4: t.Context()} {
		var own time.Duration
		cost := costOf(t, openParent(t, Options{Threads: threads}), func(s *Snapshot) {
			own = cputime.OfGoroutine(func() {
				rows, err := s.QueryInTime(ctx, "SELECT ("+part+" WHERE range > 1), ("+part+" WHERE range > 2), ("+part+")", nil)
				if err != nil {
					t.Fatal(err)
				}
				rows.Close()
			})
		})
		if cost <= own/100 {
			t.Errorf("with %d threads, the caller has used %v and the others %v", threads, own, cost)
		}
	}
}

func TestUnrelatedWorkIsNotCharged(t *testing.T) {
	var work time.Duration
	cost := costOf(t, openParent(t, Options{Threads: 2}), func(*Snapshot) {
		work = cputime.OfGoroutine(func() { sha256.Sum256(make([]byte, 64<<20)) })
	})
	if cost > work/2 {
		t.Errorf("%v of %v are charged", cost, work)
	}
}

func TestRunningQueriesShareTheWorkers(t *testing.T) {
	db, other := openTest(t)
	costOf(t, db, func(s *Snapshot) {
		one(t, other, "SELECT 1")
		if got := s.workerShare(0, time.Now().Add(time.Hour).UnixMicro()); got != 1 {
			t.Errorf("the share beside an idle connection is %v", got)
		}
		other.bindThread(false)
		defer other.unbindThread()
		if at := other.entered.Load(); s.workerShare(at+60, at+70) != 0.125 {
			t.Error("a query that is seven times as old does not have seven times the share")
		}
	})
}
