package subscribe

import (
	"context"
	"errors"
	"slices"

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
	if stored := row.position; stored != nil && stored.Covers(at) {
		// after a reset the same position can come with another tag
		if stored.Tag() == at.Tag() || at.Tag() == 0 && stored.Tag() != voidTag || !at.Covers(*stored) {
			return nil
		}
	}
	if at.Tag() == 0 && caller.Name == row.owner {
		at = at.WithTag(r.tagAt(ctx, caller, &q, t, at, row.created))
	}
	return r.store.writePosition(ctx, row, at)
}

// tagAt returns the tag that a stored query had for its owner at a position without one, or 0 if
// that is not known. With the tag, a later request with other claims gets a reset.
func (r *Registry) tagAt(ctx context.Context, owner identity.Caller, q *Request, t *materializer.Table, at log.Position, created int64) log.Tag {
	statement, err := r.queries.parse(q.SQL)
	if err != nil {
		return 0
	}
	g, err := r.look(ctx, owner, t, nil, func() {})
	if err != nil {
		return 0
	}
	defer g.close()
	query, err := r.queries.compile(q, statement, t, g.visibility)
	if err != nil {
		return 0
	}
	switch r.changedAfter(at, query, g) {
	case "":
		return query.tag
	case otherRows:
		if before := r.earlierQuery(ctx, query, g, at, created); before != nil {
			return before.tag
		}
	}
	return 0
}

// writePosition stores the position of a named query. If its row has changed since it was read, it
// returns errConflict.
func (s *store) writePosition(ctx context.Context, row *storedQuery, at log.Position) error {
	m, err := s.table.KeyMutation(materializer.Patch, []expr.Value{expr.TextOf(row.key)})
	if err != nil {
		return err
	}
	m.Set, m.Version = []materializer.Assignment{assignPosition(at)}, row.version
	version, err := s.writeRow(ctx, m)
	if err == nil {
		s.setVersion(row.key, version)
	}
	return err
}

// storeReset voids the stored position of a named query before its subscriber gets a reset. That
// position might become valid again, when a membership is restored for example, but the subscriber
// no longer has its rows. A server that cannot write still sends the reset.
func (s *Subscription) storeReset(ctx context.Context) {
	if s.request.Name == "" || s.out == nil {
		return
	}
	i := slices.IndexFunc(s.out.events, func(e Event) bool { return e.Type == Reset })
	if i < 0 {
		return
	}
	r := s.registry
	void := log.PositionOf(s.out.events[i].Cursor.Part(r.options.Log.GroupOf(log.Partition{Table: s.table}))).WithTag(voidTag)
	s.mu.Lock()
	s.mu.sent, s.mu.confirmed, s.mu.unstored = void, void, true
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.options.StoreTimeout)
	defer cancel()
	err := errConflict
	for attempt := 0; errors.Is(err, errConflict) && attempt < maxAttempts; attempt++ {
		var row *storedQuery
		if row, err = r.store.read(s.id); row != nil && err == nil && row.position != nil && row.options.Node == r.options.Node {
			err = r.store.writePosition(ctx, row, void)
		}
	}
	if err != nil {
		r.options.Logger.Warn("store the reset of a live query", "id", s.id, "error", err)
	}
}
