package write

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/write/keptresult"
)

// writes returns the results of the statements that write.
func (x *Transaction) writes() (writes []*heldResult) {
	for i := range x.results {
		if x.results[i].write {
			writes = append(writes, &x.results[i])
		}
	}
	return writes
}

// withRanges returns the batch to commit. An idempotency key remembers one outcome for each mutation,
// and a statement that searches may find another number of rows in a repetition. If several
// statements search, the batch therefore also keeps the range of each statement's mutations.
func (x *Transaction) withRanges(e *Engine) (*mutation.Batch, error) {
	b := x.changes.Batch
	if b.IdempotencyKey == "" || len(b.Mutations) == 0 || !e.Writer.Has(feature.Conversions) {
		return b, nil
	}
	writes := x.writes()
	searches := func(r *heldResult) bool { return r.found }
	if first := slices.IndexFunc(writes, searches); !slices.ContainsFunc(writes[first+1:], searches) {
		return b, nil
	}
	ranges := keptresult.Recorder{Sink: new(result.Buffer)}
	err := ranges.Begin([]result.Column{{Name: "from"}, {Name: "to"}})
	for _, r := range writes {
		err = cmp.Or(err, ranges.Row([]datum.Value{datum.IntOf(datum.BigInt, int64(r.from)), datum.IntOf(datum.BigInt, int64(r.to))}))
	}
	kept, errKeep := ranges.Mutations(x.state.Catalog(), e.Log.GroupOf(x.changes.Partition()))
	with := *b
	with.Mutations = slices.Concat(b.Mutations, kept)
	return &with, cmp.Or(err, errKeep)
}

// realign assigns the outcome of an earlier request to the statements of its repetition.
func (x *Transaction) realign(ctx context.Context, e *Engine) error {
	writes, applied := x.writes(), x.receipt.Applied
	if !slices.ContainsFunc(applied, keptresult.IsKept) {
		if len(applied) != len(x.changes.Batch.Mutations) {
			inferRanges(writes, applied)
		}
		return nil
	}
	if err := e.Log.Reach(ctx, x.receipt.Position); err != nil {
		return err
	}
	ranges, found := keptresult.Read(e.Log, x.state.Catalog(), applied)
	if !found || len(ranges.Rows) != len(writes) { // a purge or retention has removed them
		return ErrRepeated
	}
	for i, r := range writes {
		r.from, r.to = int(ranges.Rows[i][0].Int()), int(ranges.Rows[i][1].Int())
	}
	return nil
}

// inferRanges is exact if one statement searches. In a batch of an earlier feature version several may
// search, and rows may then be counted for a neighboring statement on the same table.
func inferRanges(writes []*heldResult, applied []mutation.Applied) {
	fixed := 0 // mutations of the statements that name their rows and are not assigned yet
	at, last := 0, -1
	for i, r := range writes {
		if r.found {
			last = i
		} else {
			fixed += r.to - r.from
		}
	}
	for i, r := range writes {
		n := r.to - r.from
		left := applied[min(at, len(applied)):]
		switch most := max(len(left)-fixed, 0); {
		case !r.found:
			fixed -= n
		case i == last:
			n = most
		case writes[i+1].table.ID != r.table.ID:
			n = leading(left[:most], r.table)
		default:
			n = min(n, most)
		}
		r.from, r.to = at, at+n
		at += n
	}
}

// leading returns how many of the first results are changes of t or were skipped.
func leading(applied []mutation.Applied, t *catalog.Table) int {
	n := slices.IndexFunc(applied, func(a mutation.Applied) bool { return a.Done && a.Partition.Table != t.ID })
	if n < 0 {
		return len(applied)
	}
	return n
}
