package duck

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestDeadlineHoldsDuringALongCall(t *testing.T) {
	db, err := Open(Options{DataDir: t.TempDir(), Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close() // it waits for the call
	// On a busy machine a short deadline can pass before the call begins.
	for limit := 20 * time.Millisecond; ; limit *= 2 {
		c, err := db.Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		s := &Snapshot{Conn: c, db: db, number: db.dead.begin()}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		rows, err := s.QueryInTime(ctx, "SELECT regexp_matches(repeat('x', 60000 + i), '(x?){900}y') FROM range(1) r(i)", nil)
		cancel()
		if err == nil {
			rows.Close()
		}
		s.Close()
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("with %s: got %v, want the deadline", limit, err)
		}
		if s.abandoned != nil {
			return
		}
	}
}
