package produce

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// stagedRows implements txn.Rows: it converts the batches that a transaction has staged to rows.
type stagedRows struct{ s *Service }

// Mutations returns the rows of t, and writes its dead letters.
func (r stagedRows) Mutations(ctx context.Context, t *txn.Transaction) ([]mutation.Mutation, error) {
	writes, err := r.draft(ctx, t)
	if err != nil {
		return nil, err
	}
	var all []mutation.Mutation
	for _, w := range writes {
		if err := w.divertBad(ctx); err != nil {
			return nil, err
		}
		all = append(all, w.batch.Mutations...)
	}
	return all, nil
}

// Rejected reports whether the rows themselves caused err, so that a retry would also fail.
func (stagedRows) Rejected(err error) bool {
	if r, ok := errors.AsType[*errcode.Error](err); ok {
		return r.Code != errcode.NotLeaderOrFollower
	}
	_, bad := errors.AsType[badRecords](err)
	_, refused := errors.AsType[*rejection.Refusal](err)
	return bad || refused && !problem.Is(err, problem.UnknownTable) ||
		problem.Is(err, problem.NotAtomic) || problem.Is(err, problem.BodyTooLarge) || problem.Is(err, problem.TooExpensive)
}

// draft converts the staged batches of t to mutations, and checks them against the current
// rows and definitions.
func (r stagedRows) draft(ctx context.Context, t *txn.Transaction) (all []*rowWrite, err error) {
	preview, err := r.s.newPreview()
	if err != nil {
		return nil, err
	}
	var size rowsSize
	for w, err := range r.s.staged(t) {
		if err == nil {
			err = w.draft(ctx)
		}
		if err == nil {
			size = size.plus(sizeOf(w.batch.Mutations))
			err = size.check()
		}
		if err != nil {
			return nil, err
		}
		if err := w.try(preview); err != nil {
			return nil, fmt.Errorf("%s: %w", w.topic.Name, err)
		}
		all = append(all, w.rowWrite)
	}
	return all, r.checkKeys(all)
}

// checkKeys sets aside the records that violate a unique constraint or a foreign key. It fails if
// their table has no dead letters.
func (r stagedRows) checkKeys(all []*rowWrite) error {
	c := r.s.o.Materializer.Catalog()
	for slices.ContainsFunc(all, func(w *rowWrite) bool { return c.HasKeyConstraints(w.topic.Table.ID) }) {
		var b mutation.Batch
		p, err := r.s.o.Materializer.Preview(&b, clock.Micros(r.s.o.Clock))
		if err != nil {
			return err
		}
		for _, w := range all {
			b.Mutations = append(b.Mutations, w.batch.Mutations...)
		}
		p.Commits = true
		if err = p.Add(&b); err == nil && len(all) > 1 {
			return checkCascades(p, b.Mutations)
		}
		refusal, ok := errors.AsType[*rejection.Refusal](err)
		if !ok {
			return err
		}
		i := 0
		for ; refusal.Mutation >= len(all[i].batch.Mutations); i++ {
			refusal.Mutation -= len(all[i].batch.Mutations)
		}
		if !all[i].topic.Table.Options.DeadLetters || !all[i].removeRefused(err) {
			return err
		}
	}
	return nil
}

// checkCascades refuses a transaction whose cascades change a row that its last record for that row
// stores. Producers reorder the batches of different partitions, so the intended result is unknown.
func checkCascades(p *materializer.Preview, mutations []mutation.Mutation) error {
	stores := make(map[mutation.Address]bool, len(mutations))
	for i := range mutations {
		if m := &mutations[i]; m.Op.IsRowOp() && m.Op != mutation.Check {
			stores[m.Address()] = m.Op != mutation.Remove
		}
	}
	for i := range mutations {
		for _, c := range p.Cascades(i) {
			if stores[mutation.Address{Partition: c.Partition, Key: string(c.Key)}] {
				return problem.New(problem.ForeignKey, "a foreign key would change a row that the transaction also writes").
					WithHint("change the referenced row in a separate transaction").Because(&rejection.Refusal{Mutation: i})
			}
		}
	}
	return nil
}

// WriteEach completes a commit during which an older release was stopped. That release wrote each
// batch separately, with an idempotency key, and may have written some of them.
func (r stagedRows) WriteEach(ctx context.Context, t *txn.Transaction) error {
	for w, err := range r.s.staged(t) {
		if err != nil {
			return err
		}
		w.decided = true
		w.batch.IdempotencyKey = fmt.Sprintf("kafka/rows/%d/%d/%d", w.staging, w.part.Partition, w.stagedAt)
		if _, err := w.write(ctx); err != nil {
			return fmt.Errorf("write the rows of a transaction to %s: %w", w.topic.Name, err)
		}
	}
	return nil
}
