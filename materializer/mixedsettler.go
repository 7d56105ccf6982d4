package materializer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/large"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/migration"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
)

// The leader of a group takes over the migration of another node after this many ticks.
const (
	migrationTick  = 250 * time.Millisecond
	decidedTicks   = 8
	undecidedTicks = 40
)

// groupHost describes the node that watches migrations. *log.Log implements it.
type groupHost interface {
	Node() log.NodeID
	LeadsGroup(log.GroupID) bool
	Placement() *log.Placement
}

// settler ends a pending migration from its Record alone. Any number of nodes may do so at once, even while
// the migration is being committed.
type settler struct{ *Writer }

func (w *Writer) settler() settler { return settler{w} }

// writeSettled writes a batch that completes or undoes a commit. Neither the client nor a full disk can stop it.
func (w *Writer) writeSettled(ctx context.Context, group log.GroupID, b *mutation.Batch) (WriteReceipt, error) {
	if ctx.Value(watchingKey{}) == nil {
		ctx = context.WithoutCancel(ctx)
	}
	ctx, cancel := context.WithTimeout(context.WithValue(lock.Exempt(ctx), impatientKey{}, nil), large.Patience)
	defer cancel()
	b.Propose.FreesSpace = true
	write := w.writeTo
	if len(b.Mutations) > 0 && b.Mutations[0].Op == mutation.Large { // a repetition must not wait for the steps
		write = w.decide
	}
	for {
		out, err := write(ctx, group, b)
		if !again(err) || !clock.Sleep(ctx, firstPause) {
			return out, err
		}
	}
}

// watchingKey marks the context of watch, which ends with the node.
type watchingKey struct{}

// watch settles abandoned migrations until ctx ends.
func (s settler) watch(ctx context.Context, host groupHost) {
	ctx = context.WithValue(ctx, watchingKey{}, true)
	for ctx.Err() == nil {
		r, changed := s.locking.migrations.Pending()
		if r == nil {
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		if !s.awaitAbandoned(ctx, host, r) {
			continue
		}
		if err := s.end(ctx, r); err != nil && ctx.Err() == nil {
			s.locking.logger.Warn("an interrupted migration still blocks changes of the catalog", "group", r.Group, "error", err)
			clock.Sleep(ctx, time.Second)
		}
	}
}

// awaitAbandoned reports true when this node must settle r, and false when r or ctx has ended.
func (s settler) awaitAbandoned(ctx context.Context, host groupHost, r *migration.Record) bool {
	board := s.locking.migrations
	for ticks, decided := 0, 0; ; ticks++ {
		if now, _ := board.Pending(); now != r {
			return false
		}
		if board.IsDecided() {
			decided++
		}
		overdue := (ticks > undecidedTicks || decided > decidedTicks) && host.LeadsGroup(r.Group)
		serves := host.Placement().Require(log.CatalogGroup.With(r.Group)) == nil
		if serves && !board.IsDriven(r.ID) && (r.Node == host.Node() || overdue) {
			return true
		}
		if !clock.Sleep(ctx, migrationTick) {
			return false
		}
	}
}

// end finishes r if its group has committed it, and aborts it otherwise.
func (s settler) end(ctx context.Context, r *migration.Record) error {
	decided, committed, err := s.abort(ctx, r)
	switch {
	case err != nil:
		return err
	case committed:
		return s.finish(ctx, r, decided)
	}
	return s.remove(ctx, r, decided)
}

// abort prevents a commit of r, and reports whether one came first. decided is an entry after the verdict.
func (s settler) abort(ctx context.Context, r *migration.Record) (decided log.Part, committed bool, _ error) {
	ms, err := r.Abort(s.catalog())
	if err != nil {
		return decided, false, err
	}
	out, err := s.writeSettled(ctx, r.Group, &mutation.Batch{Caller: identity.Root.Name, Mutations: ms})
	if err != nil {
		return decided, false, fmt.Errorf("learn the outcome of a migration: %w", err)
	}
	return out.Position.Part(r.Group), out.Applied[len(ms)-1].Done, nil
}

// remove releases the catalog, and writes some changes with that. It does nothing unless r is pending.
func (s settler) remove(ctx context.Context, r *migration.Record, decided log.Part, changes ...mutation.Mutation) error {
	ms, err := r.Remove(s.catalog(), decided)
	if err != nil {
		return err
	}
	_, err = s.writeSettled(ctx, 1, &mutation.Batch{Caller: identity.Root.Name, Mutations: slices.Concat(ms, changes)})
	if refusal, refused := errors.AsType[*rejection.Refusal](err); refused && refusal.Mutation == 0 {
		return nil
	}
	return err
}

// finish writes the stored changes of a committed migration.
func (s settler) finish(ctx context.Context, r *migration.Record, decided log.Part) error {
	stored, err := mutation.DecodeBatch(r.Changes)
	if err != nil {
		return fmt.Errorf("read the changes of a migration: %w", err)
	}
	err = s.remove(ctx, r, decided, stored.Mutations...)
	if _, refused := errors.AsType[*rejection.Refusal](err); !refused {
		return err
	}
	s.locking.logger.Error("the catalog has rejected a committed migration, and gets only the definitions of its tables",
		"group", r.Group, "cause", problem.As(err))
	return s.adopt(ctx, r, decided)
}

// adopt is the last resort of finish. It takes the definitions of the tables from their copies.
func (s settler) adopt(ctx context.Context, r *migration.Record, decided log.Part) error {
	v, err := s.locking.View()
	if err != nil {
		return err
	}
	copies := v.NewerCopies()
	adoption, err := ddl.Adopt(v.groups[0].catalog, copies, clock.Micros(s.locking.clock))
	if err := errors.Join(err, v.Close()); err != nil {
		return err
	}
	if err := s.remove(ctx, r, decided, adoption.Mutations...); err != nil {
		return err
	}
	for _, c := range copies {
		reset, err := s.locking.ResetCopy(c.ID)
		if err == nil {
			_, err = s.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: []mutation.Mutation{reset}})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
