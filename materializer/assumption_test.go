package materializer

import (
	"bytes"
	"errors"
	"testing"

	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/mutation"
)

// The second replica has its state from a snapshot.
func TestReplicasRejectTheSameAssumptions(t *testing.T) {
	first, second := newLedger(t), newLedger(t)
	users := first.createTable(usersTable(1))
	write := func(l *ledger, key string, changes uint64) (WriteReceipt, error) {
		m := l.row(users, mutation.Upsert, big(1), str("ann"), big(0))
		b := &mutation.Batch{IdempotencyKey: key, CatalogChanges: changes, Mutations: []mutation.Mutation{m}}
		return decodeReceipt(l.Propose(t.Context(), mutation.EncodeBatch(b)))
	}
	old := first.m.revisions.CatalogChanges()
	for _, key := range []string{"applied", "after other rows"} {
		if _, err := write(first, key, old); err != nil {
			t.Fatal(err)
		}
	}
	other := usersTable(1)
	other.Name = "others"
	first.createTable(other)
	if _, err := second.m.Restore(bytes.NewReader(first.snapshot()), nil); err != nil {
		t.Fatal(err)
	}
	second.index, second.now = first.index, first.now
	current := first.m.revisions.CatalogChanges()
	for _, l := range []*ledger{first, second} {
		if got := l.m.revisions.CatalogChanges(); got != current || got <= old {
			t.Errorf("%d changes of the catalog after %d, want %d", got, old, current)
		}
		if _, err := write(l, "new", old); !errors.Is(err, outcome.ErrStale) {
			t.Errorf("an outdated batch: %v", err)
		}
		if r, err := write(l, "applied", old); err != nil || !r.Replayed {
			t.Errorf("an outdated repetition of an applied batch: %+v, %v", r, err)
		}
		if r, err := write(l, "new", current); err != nil || r.Replayed {
			t.Errorf("a current batch: %+v, %v", r, err)
		}
	}
}
