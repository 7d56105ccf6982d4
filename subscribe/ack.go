package subscribe

import (
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Ack acknowledges all events up to a position for the named live query. The acknowledgment is
// durable when Ack returns: the query resumes at that position, or at a later one that was already
// acknowledged. A position that was delivered to another user, under another name or before the
// last reset has no effect. The caller's identity is in ctx.
func (r *Registry) Ack(ctx context.Context, name string, at log.Position) error {
	if name == "" {
		return problem.New(problem.BadRequest, "only a live query with a name can be acknowledged").WithHint("subscribe with name=...")
	}
	if err := r.options.Log.Reach(ctx, at); err != nil {
		if problem.Is(err, problem.PositionInvalid) && r.hasOtherMark(ctx, name, at) {
			return nil // the position belongs to a log that was lost or replaced
		}
		return err
	}
	err := errConflict
	for attempt := 0; errors.Is(err, errConflict) && attempt < maxAttempts; attempt++ {
		err = r.ack(ctx, name, at)
	}
	return conflictProblem(err, name)
}

// hasOtherMark reports whether a position's mark differs from that of the named query.
func (r *Registry) hasOtherMark(ctx context.Context, name string, at log.Position) bool {
	caller, _ := identity.FromContext(ctx)
	row, err := r.store.resolve(&Request{Name: name}, caller)
	_, m := cutMark(at)
	return err == nil && m != 0 && m != row.options.Mark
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
	group := r.options.Log.GroupOf(log.Partition{Table: t.ID})
	if at.Part(group).Index == 0 {
		return problem.New(problem.PositionInvalid, "the position %s is of another table", at).WithHint("acknowledge the position of an event of this live query")
	}
	at, m := cutMark(at)
	if m != 0 && m != row.options.Mark {
		// This node may not have applied the last reset yet. The write then fails with errConflict.
		return r.store.patch(ctx, row, assignOptions(row.options))
	}
	if row.position != nil && !advances(at, *row.position, group) {
		return nil
	}
	if at.Tag() == 0 && caller.Name == row.owner {
		at = at.WithTag(r.tagAt(ctx, caller, &q, t, at, row))
	}
	return r.store.patch(ctx, row, assignPosition(at))
}

// advances reports whether at replaces the stored position of a query whose table is in group.
func advances(at, stored log.Position, group log.GroupID) bool {
	if !stored.Covers(at) {
		return at.Covers(log.PositionOf(stored.Part(group))) // at may just include more groups
	}
	// After a reset, the same position can arrive with a different tag.
	return at.Covers(stored) && at.Tag() != stored.Tag() && (at.Tag() != 0 || stored.Tag() == voidTag)
}

// tagAt returns the tag that a stored query had for its owner at an untagged position, or 0 if it
// is unknown. The tag ensures that a later request with different claims gets a reset.
func (r *Registry) tagAt(ctx context.Context, owner identity.Caller, q *Request, t *catalog.Table, at log.Position, row *storedQuery) log.Tag {
	statement, err := r.queries.parse(q.SQL)
	if err != nil {
		return 0
	}
	vs, err := r.evaluateVisibility(ctx, owner, t, q, statement, nil, func() {})
	if err != nil {
		return 0
	}
	defer vs.close()
	query, err := r.queries.compile(q, statement, t, vs.visibility)
	if err != nil || row.isUntagged() && r.dependsOnToken(query, vs) {
		return 0
	}
	if r.options.Log.RestoredSince(t.ID, at) && (row.position == nil || !r.hasTag(*row.position, t, query.tag)) {
		return 0 // this cluster's tag would prevent the reset; see isFromBackup
	}
	switch r.changedAfter(at, query, vs) {
	case "":
		return query.tag
	case otherRows:
		if before := r.reconstructQuery(ctx, query, vs, at, row.created); before != nil {
			return before.tag
		}
	}
	return 0
}

// patch updates columns of a named query's row. It returns errConflict if the row has changed since
// it was read.
func (s *store) patch(ctx context.Context, row *storedQuery, set ...mutation.Assignment) error {
	m, err := s.table.KeyMutation(mutation.Patch, []datum.Value{datum.TextOf(row.key)})
	if err != nil {
		return err
	}
	m.Set, m.Version = set, row.version
	version, err := s.writeRow(ctx, m)
	if err == nil {
		s.setVersion(row.key, version)
	}
	return err
}

// storeReset invalidates the stored position and mark of a named query before its subscriber
// receives a reset. The position might otherwise become valid again, for example when a membership
// is restored, although the subscriber no longer has its rows. If the write fails, the server still
// sends the reset, and subsequent positions have no mark.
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
	s.mu.sent, s.mu.confirmed, s.mu.unstored, s.mu.mark = void, void, true, 0
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.options.StoreTimeout)
	defer cancel()
	err := errConflict
	for attempt := 0; errors.Is(err, errConflict) && attempt < maxAttempts; attempt++ {
		err = s.writeReset(ctx, void)
	}
	if err != nil {
		r.options.Logger.Warn("store the reset of a live query", "id", s.id, "error", err)
	}
}

// writeReset stores the position void and the next mark, unless s no longer serves the query.
func (s *Subscription) writeReset(ctx context.Context, void log.Position) error {
	r := s.registry
	row, err := r.store.read(s.id)
	if err != nil || row == nil || row.options.Node != r.options.Node || s.hasEnded() {
		return err
	}
	if row.options.Mark != 0 {
		row.options.Mark = row.options.Mark.next()
	}
	if err := r.store.patch(ctx, row, assignPosition(void), assignOptions(row.options)); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.mark = row.options.Mark
	return nil
}
