package produce

import (
	"context"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/api/kafka/txn"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/kafkastate"
	"kalamlog.dev/kalam/materializer/rejection"
)

// stagedRows implements txn.Rows: it converts the batches that a transaction has staged to rows.
type stagedRows struct{ s *Service }

// entryAttempts is how often a commit may lose to concurrent writers before it locks its tables.
const entryAttempts = 3

// Commit implements txn.Rows.
func (r stagedRows) Commit(ctx context.Context, c *txn.Commit) error {
	screen := &screen{s: r.s, commit: c, diverted: map[stagedID][]int32{}, letters: map[string]int{}}
	defer screen.logDiverted()
	for range entryAttempts {
		err := screen.write(ctx, &entry{s: r.s, table: c.Tables[0].ID})
		if needsLarge(err) {
			break
		}
		if !isOvertaken(err) {
			return err
		}
	}
	return r.commitLarge(ctx, screen)
}

func (r stagedRows) commitLarge(ctx context.Context, screen *screen) error {
	if r.s.o.BeginLarge == nil {
		return materializer.ErrOutgrown
	}
	var tables []log.TableID
	for _, t := range screen.commit.Tables {
		tables = append(tables, t.ID)
	}
	to, err := r.s.o.BeginLarge(ctx, tables)
	if err != nil {
		return err
	}
	defer to.Close(context.WithoutCancel(ctx))
	screen.locked = true
	return screen.write(ctx, to)
}

// needsLarge reports whether err shows that the rows exceed the limits of one log entry.
func needsLarge(err error) bool {
	return problem.Is(err, problem.NotAtomic) || problem.Is(err, problem.BodyTooLarge) || problem.Is(err, problem.TooExpensive)
}

// isOvertaken reports whether the entry of a commit was refused because of a concurrent change.
func isOvertaken(err error) bool {
	decided := problem.Is(err, kafkastate.CommittedBefore) || problem.Is(err, kafkastate.AbortedBefore)
	return isRowFault(err) && !decided || errors.Is(err, materializer.ErrRedefined)
}

// isRowFault reports whether err refuses a row for a reason that would recur.
func isRowFault(err error) bool {
	p := problem.As(err)
	if _, refused := errors.AsType[*rejection.Refusal](err); !refused || p == nil {
		return false
	}
	switch p.Code {
	case problem.UnknownTable, problem.NotAtomic, problem.Serialization, problem.Overloaded:
		return false
	default:
		return true
	}
}

// WriteEach completes a commit during which an older release was stopped. That release wrote each
// batch separately, with an idempotency key, and may have written some of them.
func (r stagedRows) WriteEach(ctx context.Context, t *txn.Transaction) error {
	all, err := r.s.staged(ctx, t)
	if err != nil {
		return err
	}
	for _, b := range all {
		w, err := r.s.readStaged(ctx, b)
		if err != nil {
			return err
		}
		w.batch.IdempotencyKey = fmt.Sprintf("kafka/rows/%d/%d/%d", b.at.Table, b.number, b.offset)
		if _, err := w.write(ctx); err != nil {
			return fmt.Errorf("write the rows of a transaction to %s: %w", w.topic.Name, err)
		}
	}
	return nil
}
