package subscribe

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// Ack acknowledges everything up to a position for the named live query. When Ack returns, this is
// durable: the query resumes there, or later if more was acknowledged before. The caller's identity
// is in ctx.
func (r *Registry) Ack(ctx context.Context, name string, at log.Position) error {
	if name == "" {
		return problem.New(problem.BadRequest, "only a live query with a name can be acknowledged").WithHint("subscribe with name=...")
	}
	if err := r.options.Log.Reach(ctx, at); err != nil {
		return err
	}
	err := errConflict
	for attempt := 0; errors.Is(err, errConflict) && attempt < maxAttempts; attempt++ {
		err = r.ack(ctx, name, at)
	}
	return conflictProblem(err, name)
}

func (r *Registry) ack(ctx context.Context, name string, at log.Position) error {
	caller, _ := identity.FromContext(ctx)
	q := Request{Name: name}
	row, err := r.store.resolve(&q, caller)
	if err != nil {
		return err
	}
	if at.IsZero() && at.Tag() != 0 {
		return nil // the start of the log, as from=earliest reports it
	}
	t, err := r.tableOf(row)
	if err != nil {
		return err
	}
	if at.Part(r.options.Log.GroupOf(log.Partition{Table: t.ID})).Index == 0 {
		return problem.New(problem.PositionInvalid, "the position %s is of another table", at).WithHint("acknowledge the position of an event of this live query")
	}
	// after a reset the same position can come with another tag
	if stored := row.position; stored != nil && stored.Covers(at) && (stored.Tag() == at.Tag() || at.Tag() == 0 || !at.Covers(*stored)) {
		return nil
	}
	m, err := r.store.table.KeyMutation(materializer.Patch, []expr.Value{expr.TextOf(row.key)})
	if err != nil {
		return err
	}
	m.Set, m.Version = []materializer.Assignment{assignPosition(at)}, row.version
	version, err := r.store.writeRow(ctx, m)
	if err == nil {
		r.store.setVersion(row.key, version)
	}
	return err
}
