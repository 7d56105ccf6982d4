package materializer

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/idempotency"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
)

// writeOnce applies mutations as one batch with an idempotency key.
func (l *ledger) writeOnce(key string, fingerprint uint64, ms ...mutation.Mutation) (WriteReceipt, error) {
	return NewWriter(l).WithIdempotencyLimits(l.idempotencyLimits).Write(context.Background(), &mutation.Batch{IdempotencyKey: key, Fingerprint: fingerprint, Mutations: ms})
}

func TestReplay(t *testing.T) {
	l := newLedger(t)
	users := l.createTable(usersTable(4))
	var ms []mutation.Mutation
	for i := range int64(30) {
		ms = append(ms, l.row(users, mutation.Insert, big(i), str("x"), big(i)))
	}
	skipped := ms[3]
	skipped.Miss = mutation.Skip
	ms = append(ms, skipped)
	first, err := l.writeOnce("k", 1, ms...)
	if err != nil {
		t.Fatal(err)
	}
	l.mustWrite(l.patch(users, 1, "n", lit(big(100))))
	again, err := l.writeOnce("k", 1, ms[:2]...)
	if err != nil {
		t.Fatal(err)
	}
	if !again.Replayed || again.Index != first.Index || again.Position.String() != first.Position.String() || !slices.Equal(again.Applied, first.Applied) {
		t.Errorf("replay %+v, want %+v", again, first)
	}
	if _, err := l.writeOnce("k", 2, ms[0]); !problem.Is(err, problem.IdempotencyMismatch) {
		t.Errorf("another request: %v", err)
	}
	if _, err := l.writeOnce("k2", 1, ms[0]); !problem.Is(err, problem.DuplicateKey) {
		t.Errorf("another key: %v", err)
	}
	if _, err := l.writeOnce("k2", 1, l.row(users, mutation.Insert, big(99), str("x"), big(1))); err != nil {
		t.Errorf("a refused request is not remembered, but: %v", err)
	}
	if _, err := l.writeOnce(strings.Repeat("k", MaxIdempotencyKey+1), 1); !problem.Is(err, problem.BadRequest) {
		t.Errorf("a long key: %v", err)
	}
	l.verify()
}

func TestScopesOfKeys(t *testing.T) {
	l := newLedger(t)
	l.idempotencyLimits.Keys = 4
	users := l.createTable(usersTable(1))
	for i, c := range []struct {
		key               string
		replayed, refused bool
	}{
		{key: "k" + idempotency.KeyScope("o", "a", "b")},
		{key: "k" + idempotency.KeyScope("o", "a", "c"), replayed: true},
		{key: "k" + idempotency.KeyScope("o", "c", "b"), replayed: true},
		{key: "k" + idempotency.KeyScope("o", "c", "c"), refused: true},
		{key: "k" + idempotency.KeyScope("p", "a", "b")},
		{key: "old"}, // as an earlier release has stored it
		{key: "old" + idempotency.KeyScope("o", "a", "b"), replayed: true},
		{key: "k"},
		{key: strings.Repeat("k", MaxIdempotencyKey) + idempotency.KeyScope("o")},
	} {
		r, err := l.writeOnce(c.key, 1, l.row(users, mutation.Insert, big(int64(i)), str("x"), big(1)))
		if (err != nil) != c.refused || r.Replayed != c.replayed {
			t.Errorf("%q: replayed %t, %v", c.key, r.Replayed, err)
		}
	}
	if n := l.replies(); n != 4 { // the first is forgotten
		t.Errorf("%d replies are remembered", n)
	}
	l.verify()
}

func TestReplayWithinStep(t *testing.T) {
	l := newLedger(t)
	users := l.createTable(usersTable(1))
	b := mutation.EncodeBatch(&mutation.Batch{IdempotencyKey: "k", Mutations: []mutation.Mutation{l.row(users, mutation.Insert, big(1), str("x"), big(1))}})
	s := l.begin()
	results := append(s.entry(b, b), s.entry(b)...)
	s.commit()
	for i, raw := range results {
		r, err := outcome.Decode(raw)
		if err != nil {
			t.Fatal(err)
		}
		if r.Replayed != (i > 0) || r.Index != l.index-1 || r.Applied[0].Offset != 0 {
			t.Errorf("result %d: %+v", i, r)
		}
	}
}

func TestReplaySurvivesRestart(t *testing.T) {
	fs := vfs.NewMem()
	l := openLedger(t, fs)
	users := l.createTable(usersTable(1))
	first, err := l.writeOnce("k", 1, l.row(users, mutation.Insert, big(1), str("x"), big(1)))
	if err != nil {
		t.Fatal(err)
	}
	if err := l.m.Sync(); err != nil {
		t.Fatal(err)
	}
	if err := l.m.Close(); err != nil {
		t.Fatal(err)
	}
	l = openLedger(t, fs)
	again, err := l.writeOnce("k", 1, l.row(users, mutation.Insert, big(1), str("x"), big(1)))
	if err != nil || !again.Replayed || again.Index != first.Index || !slices.Equal(again.Applied, first.Applied) {
		t.Errorf("replay after restart: %+v %v, want %+v", again, err, first)
	}
}

// TestMemoryIsBounded by count: the oldest are forgotten, and their records are gone.
func TestMemoryIsBounded(t *testing.T) {
	fs := vfs.NewMem()
	l := openLedger(t, fs)
	l.idempotencyLimits.Keys = 10
	users := l.createTable(usersTable(1))
	upsert := l.row(users, mutation.Upsert, big(1), str("x"), big(1))
	once := func(i int) bool {
		t.Helper()
		r, err := l.writeOnce(strconv.Itoa(i), 1, upsert)
		if err != nil {
			t.Fatal(err)
		}
		return r.Replayed
	}
	for i := range 50 {
		once(i)
	}
	if n := l.replies(); n != 10 {
		t.Errorf("%d replies are remembered", n)
	}
	for i := 40; i < 50; i++ {
		if !once(i) {
			t.Errorf("reply %d is forgotten", i)
		}
	}
	if once(39) {
		t.Error("reply 39 is remembered")
	}
	if err := l.m.Sync(); err != nil {
		t.Fatal(err)
	}
	if err := l.m.Close(); err != nil {
		t.Fatal(err)
	}
	l = openLedger(t, fs)
	l.idempotencyLimits.Keys = 10
	if once(40) || !once(49) {
		t.Error("after a restart other replies are remembered")
	}
	if n := l.replies(); n != 10 {
		t.Errorf("%d replies are remembered after a restart", n)
	}
}

// replies counts the records of remembered replies, and checks that the order has as many.
func (l *ledger) replies() int {
	l.t.Helper()
	byKey, order := 0, 0
	for _, line := range dumpState(l.t, l.m) {
		switch {
		case strings.HasPrefix(line, fmt.Sprintf("%x", statekey.MetaReply)):
			byKey++
		case strings.HasPrefix(line, fmt.Sprintf("%x", statekey.MetaReplyOrder)):
			order++
		}
	}
	if byKey != order {
		l.t.Errorf("%d replies, %d in the order", byKey, order)
	}
	return byKey
}

// TestMemoryAges: a reply counts for as long as it is young, and the old ones go when others come.
func TestMemoryAges(t *testing.T) {
	l := newLedger(t)
	l.idempotencyLimits.Age = time.Millisecond
	users := l.createTable(usersTable(1))
	upsert := l.row(users, mutation.Upsert, big(1), str("x"), big(1))
	once := func(key string) WriteReceipt {
		t.Helper()
		r, err := l.writeOnce(key, 1, upsert)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	for i := range 5 {
		once(strconv.Itoa(i))
	}
	l.now += 500
	if !once("0").Replayed {
		t.Error("forgotten before its time")
	}
	l.now += 1000
	if once("0").Replayed {
		t.Error("remembered beyond its time")
	}
	if !once("0").Replayed {
		t.Error("the key's second use is not remembered")
	}
	if n := l.replies(); n != 1 {
		t.Errorf("%d replies are remembered", n)
	}
	l.now += 2000
	once("other")
	if n := l.replies(); n != 1 {
		t.Errorf("%d replies are remembered at last", n)
	}
}
