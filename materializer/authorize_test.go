package materializer

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/outcome"
	"kalamlog.dev/kalam/materializer/mutation"
)

// The second replica has the fence from a snapshot, and has not activated the feature version.
func TestReplicasRejectTheSameRevisions(t *testing.T) {
	first, second := newLedger(t), newLedger(t)
	users := first.createTable(usersTable(1))
	write := func(l *ledger, key string, revision log.Index) (WriteReceipt, error) {
		m := l.row(users, mutation.Upsert, big(1), str("ann"), big(0))
		b := &mutation.Batch{IdempotencyKey: key, Revision: revision, Mutations: []mutation.Mutation{m}}
		return decodeReceipt(l.Propose(t.Context(), mutation.EncodeBatch(b)))
	}
	old := first.index
	_, err := write(first, "applied", old)
	w := first.m.Writer(ledgerGroup{ledger: first})
	if err := errors.Join(err, first.m.features.Activate(feature.Safeguards), w.Revoke(t.Context(), func(context.Context) {})); err != nil {
		t.Fatal(err)
	}
	if _, err := second.m.Restore(bytes.NewReader(first.snapshot()), nil); err != nil {
		t.Fatal(err)
	}
	second.index, second.now = first.index, first.now
	for _, l := range []*ledger{first, second} {
		if _, err := write(l, "new", old); !errors.Is(err, outcome.ErrStale) {
			t.Errorf("a stale batch: %v", err)
		}
		if r, err := write(l, "applied", old); err != nil || !r.Replayed {
			t.Errorf("a stale repetition of an applied batch: %+v, %v", r, err)
		}
	}
	for key, revision := range map[string]log.Index{"new": old + 1, "earlier release": 0} {
		if r, err := write(first, key, revision); err != nil || r.Replayed {
			t.Errorf("revision %d: %+v, %v", revision, r, err)
		}
	}
}

func TestRevocationWaitsForWritesWithoutRevisions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, acknowledged := NewWriter(nil), make(chan error, 1)
		b := &mutation.Batch{Authorize: func(context.Context) error { return nil }}
		err := w.authorized(t.Context(), 1, b, func(revision log.Index) error {
			go func() { acknowledged <- w.Revoke(t.Context(), func(context.Context) {}) }()
			synctest.Wait()
			if revision != 0 || len(acknowledged) > 0 {
				t.Errorf("revision %d, %d acknowledgments", revision, len(acknowledged))
			}
			return nil
		})
		if err := errors.Join(err, <-acknowledged); err != nil {
			t.Fatal(err)
		}
	})
}
