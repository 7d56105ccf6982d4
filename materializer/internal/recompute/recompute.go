// Package recompute checks a materialized view by computing it from its sources again.
package recompute

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
)

// maxRecomputed limits the entries that the recomputation of a view holds in memory.
const maxRecomputed = 500_000

// SkippedError is the reason why a view cannot be compared with its sources.
type SkippedError string

func (e SkippedError) Error() string { return string(e) }

const errTooLarge = SkippedError("it is too large")

// recomputation computes a materialized view from its sources, and compares sums of row hashes. It
// implements dataflow.Sink.
type recomputation struct {
	matview.Output
	each     Scan
	progress dataflow.Progress
	store    apply.Ordered

	rows int64
	sum  uint64
	buf  []byte
	err  error
}

// Scan visits all rows of a table.
type Scan func(ctx context.Context, t *catalog.Table, visit func(matview.Origin, *row.Row) error) error

// Compare describes how the view t, which must be current, differs from its query. It returns "" if
// they are equal. All arguments must belong to one snapshot.
func Compare(ctx context.Context, c *catalog.Catalog, t *catalog.Table, status *matview.Status, each Scan) (string, error) {
	r := &recomputation{Output: matview.NewOutput(t), each: each}
	if err := r.compute(ctx, c, t, status); err != nil {
		return "", err
	}
	want, sum := r.rows, r.sum
	r.rows, r.sum = 0, 0
	err := each(ctx, t, func(_ matview.Origin, stored *row.Row) error {
		r.add(row.Encode(r.buf[:0], t.Schema(), stored.Values()))
		return r.err
	})
	if err != nil || r.rows == want && r.sum == sum {
		return "", err
	}
	return fmt.Sprintf("its %d rows differ from the %d rows of its query; REFRESH MATERIALIZED VIEW rebuilds it", r.rows, want), nil
}

func (r *recomputation) compute(ctx context.Context, c *catalog.Catalog, t *catalog.Table, status *matview.Status) error {
	g := t.Derived.Generations()[0]
	switch {
	case g.Plan == nil || g.Decoded != nil:
		return SkippedError("it has the option refresh or decode")
	case t.KeepsEarlierRows():
		return SkippedError("it has kept the results of an earlier query")
	case status.State+status.Rows > maxRecomputed:
		return errTooLarge
	}
	program, err := dataflow.Compile(g.Plan)
	if err != nil {
		return err
	}
	if why := program.Diverges(&status.Progress); why != "" {
		return SkippedError(why)
	}
	next := dataflow.Transaction{Time: status.Now, Partial: true, More: true}
	submit := func() error {
		if r.progress.State+status.Rows > maxRecomputed { // its joins copy the tables that those of the view look up
			return errTooLarge
		}
		run := program.Begin(&r.progress, &r.store, r)
		run.Submit(next)
		next.Deltas = next.Deltas[:0]
		return cmp.Or(run.Work(math.MaxInt64, 0), r.err, ctx.Err())
	}
	for _, in := range matview.Inputs(c, t, g) {
		err := r.each(ctx, in.Table, func(at matview.Origin, source *row.Row) error {
			if next.Deltas = append(next.Deltas, in.Delta(at, source)); len(next.Deltas) < 1000 {
				return nil
			}
			return submit()
		})
		if err != nil {
			return err
		}
	}
	next.Partial, next.More = false, false
	return submit()
}

func (r *recomputation) add(raw []byte, err error) {
	r.buf, r.rows, r.sum, r.err = raw, r.rows+1, r.sum+xxhash.Sum64(raw), cmp.Or(r.err, err)
}

// Put implements dataflow.Sink.
func (r *recomputation) Put(key []byte, values []datum.Value, _ bool) {
	r.add(r.AppendRow(r.buf[:0], key, values))
}

// Delete implements dataflow.Sink. A first publication deletes nothing.
func (*recomputation) Delete([]byte, bool) {}

// Keys implements dataflow.Sink.
func (*recomputation) Keys([]byte, int) [][]byte { return nil }

// Values implements dataflow.Sink.
func (*recomputation) Values([]byte) []datum.Value { return nil }
