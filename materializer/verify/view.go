package verify

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/recompute"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// viewVerifier provides the rows from which a view is recomputed.
type viewVerifier struct {
	v *materializer.View
	h History
}

// verifyView returns a note for the progress line, and a difference if there is one.
func verifyView(ctx context.Context, v *materializer.View, h History, t *catalog.Table) (note string, diffs []Difference, err error) {
	difference, err := viewVerifier{v, h}.compare(ctx, t)
	if why, ok := errors.AsType[recompute.SkippedError](err); ok {
		return ", not recomputed because " + string(why), nil, nil
	}
	if difference != "" {
		diffs = []Difference{{Table: t.QualifiedName(), Why: difference}}
	}
	return ", recomputed", diffs, err
}

func (r viewVerifier) compare(ctx context.Context, t *catalog.Table) (string, error) {
	report, err := r.v.ViewReport(t, t.Derived.Generations()[0])
	if err != nil {
		return "", err
	}
	if report.Condition != "current" {
		return "", recompute.SkippedError("it is " + report.Condition)
	}
	for i, in := range matview.Inputs(r.v.Catalog(), t, report.Generation) {
		if err := r.checkFed(in, report.Cursors[i]); err != nil {
			return "", err
		}
	}
	return recompute.Compare(ctx, r.v.Catalog(), t, &report.Status, r.each)
}

// checkFed detects a source whose Raft group is behind that of the view on this node.
func (r viewVerifier) checkFed(in matview.Input, c matview.Cursor) error {
	const lags = recompute.SkippedError("a source is behind on this node")
	if in.Table == nil {
		return lags
	}
	if !r.v.Serves(in.Table.ID) {
		return recompute.SkippedError("a source is on other nodes")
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
func (r viewVerifier) each(ctx context.Context, t *catalog.Table, visit func(matview.Origin, *row.Row) error) error {
	for p := range log.PartitionID(t.Partitions) {
		if t.Kind == catalog.Stream || t.Evicts {
			if err := r.eachInHistory(ctx, t, p, visit); err != nil {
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

// eachInHistory visits the rows of a table whose state does not have them all.
func (r viewVerifier) eachInHistory(ctx context.Context, t *catalog.Table, p log.PartitionID, visit func(matview.Origin, *row.Row) error) error {
	start, err := r.v.Start(log.Partition{Table: t.ID, ID: p})
	if err != nil {
		return err
	}
	if start.Expired > 0 {
		return recompute.SkippedError("rows of " + t.QualifiedName() + " have expired")
	}
	end, err := r.v.End(log.Partition{Table: t.ID, ID: p})
	if err != nil {
		return err
	}
	live, err := r.liveEvents(t, p, end)
	if err != nil {
		return err
	}
	for c, err := range r.h.Changes(ctx, t, p, end) {
		if err != nil {
			return err
		}
		if t.Evicts && !live.has(c.Offset) {
			continue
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

// liveEvents returns the offsets of the current rows of t, if it evicts.
func (r viewVerifier) liveEvents(t *catalog.Table, p log.PartitionID, end log.Offset) (bitset, error) {
	if !t.Evicts {
		return nil, nil
	}
	live := make(bitset, end/64+1)
	for event, err := range r.v.Versions(t, p) {
		if err != nil {
			return nil, err
		}
		live.set(min(event.Version, end))
	}
	return live, nil
}
