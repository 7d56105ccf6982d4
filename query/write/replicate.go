package write

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/lock"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
)

// ReplicaEnd ends changes that another database has made. That one has already run the actions of the
// foreign keys and checked them. Deferrable unique constraints wait for the end of the transaction.
var ReplicaEnd = constraint.End{NoActions: true, Unchecked: true, Modes: []constraint.Mode{{Deferred: true}}}

// Replicate is Stream for the changes of another database, which may concern any tables. It locks them
// only after produce has returned.
func (x *Interactive) Replicate(ctx context.Context, produce func(emit func(mutation.Mutation) error) error) error {
	_, err := x.stream(ctx, ReplicaEnd, func(emit func(mutation.Mutation) error) error {
		var claims []lock.Claim
		seen := map[log.TableID]bool{}
		err := produce(func(m mutation.Mutation) error {
			if id := m.Partition.Table; !seen[id] {
				seen[id], claims = true, append(claims, lock.OnTable(id, lock.KeyShare))
			}
			return emit(m)
		})
		if err != nil {
			return err
		}
		return x.Locks.Lock(ctx, claims...)
	})
	return err
}

// Attach adds mutations of system tables to the commit. They are not evaluated before it.
func (x *Interactive) Attach(mutations ...mutation.Mutation) {
	x.attached = append(x.attached, mutations...)
}

// Removals calls emit with a Remove for each row of t.
func (x *Interactive) Removals(ctx context.Context, t *catalog.Table, emit func(mutation.Mutation) error) error {
	return x.Scan(ctx, t, func(m mutation.Mutation, _ *row.Row) error {
		m.Op = mutation.Remove
		return emit(m)
	})
}
