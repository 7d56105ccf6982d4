package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/api/kafka"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Warnings describes the tables whose Raft group is behind the catalog, and what a restore or a
// recovery of v does to them.
func Warnings(v *materializer.View) (all []string) {
	for _, one := range v.LaggingTables() {
		_, changes := one.Invalidate()
		warning := " may lack writes that preceded the last change of its definition"
		if one.Copied == nil {
			warning = " is empty, because none of its writes were received"
		}
		all = append(all, strings.Join(append([]string{one.Table.QualifiedName() + warning}, changes...), "; "))
	}
	for _, t := range v.PendingDrops() {
		all = append(all, "the former table "+t.QualifiedName()+" was dropped, so its rows will be deleted, even if a copy of them is incomplete")
	}
	return all
}

// reconcile corrects the state that may disagree with clients or between Raft groups. It
// returns the position of its write, if any.
func (r *restore) reconcile(ctx context.Context, l *log.Restoring) (log.Position, error) {
	v, err := r.state.View()
	if err != nil {
		return log.Position{}, fmt.Errorf("open view: %w", err)
	}
	r.warnings = Warnings(v)
	offsets, errOffsets := kafka.RewindOffsets(v)
	ms, err := v.InvalidateLagging(clock.Micros(clock.System{}))
	producers, errProducers := txn.RetireProducers(v)
	ms = slices.Concat(ms, offsets, producers)
	if err := errors.Join(err, errOffsets, errProducers, v.Close()); err != nil || len(ms) == 0 {
		return log.Position{}, err
	}
	// This writer leaves the copies to the first start. Otherwise an interrupted recovery could
	// store a copy without its original, and could not be repeated.
	receipt, err := materializer.NewWriter(l).Write(ctx, &catalog.Batch{Caller: identity.Root.Name, Mutations: ms})
	if err != nil {
		return log.Position{}, fmt.Errorf("reconcile the restored state: %w", err)
	}
	return receipt.Position, nil
}
