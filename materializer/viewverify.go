package materializer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// maxRecomputed limits the entries that the recomputation of a view holds in memory.
const maxRecomputed = 500_000

// notRecomputedError is the reason why a view cannot be compared with its sources.
type notRecomputedError string

func (e notRecomputedError) Error() string { return string(e) }

const errTooLarge = notRecomputedError("it is too large")

// recomputation computes a materialized view from its sources, and compares sums of row hashes. It
// implements dataflow.Sink.
type recomputation struct {
	matview.Output
	v        *View
	h        History
	progress dataflow.Progress
	store    apply.Ordered

	rows int64
	sum  uint64
	buf  []byte
	err  error
}

// verifyView returns a note for the progress line, and a difference if there is one.
func verifyView(ctx context.Context, v *View, h History, t *catalog.Table) (note string, diffs []Difference, err error) {
	r := &recomputation{Output: matview.NewOutput(t), v: v, h: h}
	if err = r.compute(ctx, t); err == nil {
		want, sum := r.rows, r.sum
		r.rows, r.sum = 0, 0
		err = r.each(ctx, t, func(_ matview.Origin, stored *row.Row) error {
			r.add(row.Encode(r.buf[:0], t.Schema(), stored.Values()))
			return r.err
		})
		if r.rows != want || r.sum != sum {
			diffs = []Difference{{Table: t.QualifiedName(), Why: fmt.Sprintf("its %d rows differ from the %d rows of its query; REFRESH MATERIALIZED VIEW rebuilds it", r.rows, want)}}
		}
	}
	if why, ok := errors.AsType[notRecomputedError](err); ok {
		return ", not recomputed because " + string(why), nil, nil
	}
	return ", recomputed", diffs, err
}

func (r *recomputation) compute(ctx context.Context, t *catalog.Table) error {
	g := t.Derived.Generations()[0]
	report, err := r.v.ViewReport(t, g)
	switch {
	case err != nil:
		return err
	case g.Plan == nil || g.Decoded != nil:
		return notRecomputedError("it has the option refresh or decode")
	case t.KeepsEarlierRows():
		return notRecomputedError("it has kept the results of an earlier query")
	case report.Condition != "current":
		return notRecomputedError("it is " + report.Condition)
	case report.State+report.Rows > maxRecomputed:
		return errTooLarge
	}
	program, err := dataflow.Compile(g.Plan)
	if err != nil {
		return err
	}
	if why := program.Diverges(&report.Progress); why != "" {
		return notRecomputedError(why)
	}
	next := dataflow.Transaction{Time: report.Now, Partial: true, More: true}
	submit := func() error {
		if r.progress.State+report.Rows > maxRecomputed { // its joins copy the tables that those of the view look up
			return errTooLarge
		}
		run := program.Begin(&r.progress, &r.store, r)
		run.Submit(next)
		next.Deltas = next.Deltas[:0]
		return cmp.Or(run.Work(math.MaxInt64, 0), r.err, ctx.Err())
	}
	for i, in := range matview.Inputs(r.v.catalog, t, g) {
		if err := r.checkFed(in, report.Cursors[i]); err != nil {
			return err
		}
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

// checkFed detects a source whose Raft group is behind that of the view on this node.
func (r *recomputation) checkFed(in matview.Input, c matview.Cursor) error {
	const lags = notRecomputedError("a source is behind on this node")
	if in.Table == nil {
		return lags
	}
	ends, err := r.v.Ends(in.Table)
	for p, next := range c.Next {
		if err == nil && next > ends[p] {
			return lags
		}
	}
	return err
}

// each visits all rows of t.
func (r *recomputation) each(ctx context.Context, t *catalog.Table, visit func(matview.Origin, *row.Row) error) error {
	for p := range log.PartitionID(t.Partitions) {
		if t.Kind == catalog.Stream {
			if err := r.eachInStream(ctx, t, p, visit); err != nil {
				return err
			}
			continue
		}
		for stored, err := range r.v.Scan(t, p, storage.Range{}) {
			if err == nil {
				err = visit(matview.Origin{Partition: p, Offset: stored.Version, Key: stored.Key}, &stored.Row)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *recomputation) eachInStream(ctx context.Context, t *catalog.Table, p log.PartitionID, visit func(matview.Origin, *row.Row) error) error {
	start, err := r.v.Start(log.Partition{Table: t.ID, ID: p})
	if err != nil {
		return err
	}
	if start.Expired > 0 {
		return notRecomputedError("rows of " + t.QualifiedName() + " have expired")
	}
	end, err := r.v.End(log.Partition{Table: t.ID, ID: p})
	if err != nil {
		return err
	}
	for c, err := range r.h.Changes(ctx, t, p, end) {
		if err != nil {
			return err
		}
		decoded, err := t.DecodeRow(c.New)
		if err == nil {
			err = visit(matview.Origin{Partition: p, Offset: c.Offset, Timestamp: c.Timestamp}, &decoded)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r *recomputation) add(raw []byte, err error) {
	r.buf, r.rows, r.sum, r.err = raw, r.rows+1, r.sum+xxhash.Sum64(raw), cmp.Or(r.err, err)
}

// Put implements dataflow.Sink.
func (r *recomputation) Put(key []byte, values []datum.Value, _ bool) {
	r.add(r.AppendRow(r.buf[:0], key, values))
}

// Delete implements dataflow.Sink. A first publication deletes nothing.
func (*recomputation) Delete([]byte) {}

// Keys implements dataflow.Sink.
func (*recomputation) Keys([]byte, int) [][]byte { return nil }
