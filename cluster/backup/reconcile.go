package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// batchSize limits the mutations of one log entry.
const batchSize = 1000

const privilegesWarning = "the Raft groups end on different sides of a change of privileges or definitions; review the privileges before you admit clients"

// fenceWarnings has the consequence of each kind of unmet fence.
var fenceWarnings = map[catalog.FenceKind]string{
	catalog.AccessFence:   privilegesWarning,
	catalog.RevisionFence: privilegesWarning,
	catalog.CommitFence:   "the last Kafka transactions may be incomplete, such as offsets without their records; check their output before you start consumers",

	catalog.MigrationFence: "the last migration may be incomplete, such as new definitions without their rows; check its tables before you admit clients",
}

// Warnings describes where the Raft groups of v disagree, and what a restore or a recovery does
// about it. It returns an error if they cannot be reconciled.
func Warnings(v *materializer.View) ([]string, error) {
	unmet, errFences := v.UnmetFences()
	adoption, err := v.AdoptCopies(clock.Micros(clock.System{}))
	if err := errors.Join(err, errFences); err != nil {
		return nil, err
	}
	all := adoption.Changes
	for _, f := range unmet {
		if warning := fenceWarnings[f.Kind]; !slices.Contains(all, warning) {
			all = append(all, warning)
		}
	}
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
	return all, nil
}

// reconcile corrects the state that may disagree with clients or between Raft groups. It
// returns the position of its writes, if any.
func (r *restore) reconcile(ctx context.Context, l *log.Restoring) (log.Position, error) {
	adopted, err := r.adoptCopies(ctx, l)
	if err != nil {
		return adopted, err
	}
	v, err := r.state.View()
	if err != nil {
		return adopted, fmt.Errorf("open view: %w", err)
	}
	offsets, errOffsets := coordinator.RewindOffsets(v)
	ms, err := v.InvalidateLagging(clock.Micros(clock.System{}))
	producers, errProducers := txn.RetireProducers(v)
	if err := errors.Join(err, errOffsets, errProducers, v.Close()); err != nil {
		return adopted, err
	}
	at, err := writeEach(ctx, materializer.NewWriter(l), slices.Collect(slices.Chunk(slices.Concat(ms, offsets, producers), batchSize))...)
	return at.Max(adopted), err
}

// adoptCopies brings the catalog up to the definitions that other Raft groups have applied.
func (r *restore) adoptCopies(ctx context.Context, l *log.Restoring) (at log.Position, err error) {
	v, err := r.state.View()
	if err != nil {
		return at, fmt.Errorf("open view: %w", err)
	}
	copies := v.NewerCopies()
	adoption, err := v.AdoptCopies(clock.Micros(clock.System{}))
	if err := errors.Join(err, v.Close()); err != nil || len(copies) == 0 {
		return at, err
	}
	// This writer copies no definitions, which would hide the tables that InvalidateLagging looks for.
	if at, err = writeEach(ctx, materializer.NewWriter(l), adoption.Mutations); err != nil {
		return at, err
	}
	var resets [][]mutation.Mutation
	for _, c := range copies {
		m, err := r.state.ResetCopy(c.ID)
		if err != nil {
			return at, err
		}
		resets = append(resets, []mutation.Mutation{m})
	}
	last, err := writeEach(ctx, r.state.Writer(l), resets...)
	return at.Max(last), err
}

func writeEach(ctx context.Context, w *materializer.Writer, batches ...[]mutation.Mutation) (at log.Position, _ error) {
	for _, ms := range batches {
		receipt, err := w.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: ms})
		if err != nil {
			return at, fmt.Errorf("reconcile the restored state: %w", err)
		}
		at = at.Max(receipt.Position)
	}
	return at, nil
}
