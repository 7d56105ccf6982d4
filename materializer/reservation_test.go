package materializer

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// broadcast is a log that shows the mutations of each batch to the reservations of another node.
type broadcast struct{ other *reservations }

func (b broadcast) Propose(_ context.Context, batch []byte) (log.Receipt, error) {
	var r catalog.BatchReader
	if err := r.Reset(batch); err != nil {
		return log.Receipt{}, err
	}
	for m, _ := r.Next(); m != nil; m, _ = r.Next() {
		b.other.observe(m)
	}
	return log.Receipt{Result: appendResult(nil, resultApplied, 1, 1, appendApplied(nil, nil))}, nil
}

func TestWritesWaitForReservedRows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		remote := NewWriter(broadcast{new(reservations)})
		local := NewWriter(broadcast{remote.reserved})
		row := catalog.Mutation{Op: catalog.Remove, Key: []byte("a"), Version: catalog.AnyVersion}
		waits := func(why string, w *Writer, m catalog.Mutation, want time.Duration) {
			t.Helper()
			start := time.Now() // of the bubble
			if _, err := w.Write(ctx, &catalog.Batch{Mutations: []catalog.Mutation{m}}); err != nil || time.Since(start) != want {
				t.Errorf("%s: waited %v, want %v; %v", why, time.Since(start), want, err)
			}
		}
		r := local.Reserve()
		r.Add(slices.Values([]catalog.Address{row.Address()}))
		waits("the reserved row", local, row, maxReservedWait)
		waits("another row", local, catalog.Mutation{Op: catalog.Remove, Key: []byte("b"), Version: catalog.AnyVersion}, 0)
		waits("the holder", r.Writer(), row, 0)
		waits("another node", remote, row, 0)

		r.Announce(ctx, row.Address())
		waits("another node after the announcement", remote, row, maxReservedWait)
		synctest.Wait()
		waits("another node after the expiry", remote, row, 0)

		r.Announce(ctx, row.Address())
		time.AfterFunc(time.Millisecond, func() { r.Release(ctx) })
		waits("another node until the release", remote, row, time.Millisecond)
		waits("this node after the release", local, row, 0)
	})
}
