package subscribe

import (
	"cmp"
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/stored"
	"kalamlog.dev/kalam/subscribe/tag"
)

// resolve completes q from the stored query that it names, and returns that query. It returns nil
// if there is none and the request creates one. It reveals the existence of a query only to its
// owner and to administrators.
func (r *Registry) resolve(ctx context.Context, q *Request, caller identity.Caller) (*stored.Row, error) {
	if q.hosted && q.Name != "" && r.store != nil {
		return r.store.Read(q.key)
	}
	id := q.ID + q.Name // at most one is set
	if id == "" {
		return nil, nil //nolint:nilnil // as documented
	}
	anonymous := livequery.IsAnonymous(caller)
	if anonymous && q.Name != "" {
		return nil, problem.New(problem.Forbidden, "a live query with a name needs a user who has signed in").
			WithHint("sign in, or leave out the name and resume with from= and the last position")
	}
	if r.store == nil {
		return nil, errNotStored(id)
	}
	row, err := r.store.Lookup(caller, id, q.SQL != "")
	if err == nil && row == nil && q.SQL == "" { // another node may have just stored it
		if err = r.log.CatchUpWith(ctx, 0); err == nil {
			row, err = r.store.Lookup(caller, id, false)
		}
	}
	switch {
	case err != nil:
		return nil, err
	case row == nil && q.SQL != "":
		q.key = livequery.Key(caller.Name, q.Name)
		return nil, q.pinStart()
	case row == nil, anonymous && row.Options.Named, q.SQL == "" && q.Name != "" && !row.Options.Named:
		return nil, errNotStored(id)
	}
	if err := r.checkScope(caller, row); err != nil {
		return nil, err
	}
	q.key = row.Key
	differs := q.SQL != "" && !q.matches(row)
	switch {
	case q.Name != "" && !row.Options.Named:
		return nil, problem.New(problem.DuplicateLiveQuery, "the name %s is taken", q.Name).WithHint("choose another one")
	case differs && !q.Replace:
		return nil, problem.New(problem.DuplicateLiveQuery, "another query is stored as %s", q.Name).
			WithHint("choose another name, give replace=true to store this query instead, or leave out sql to resume the stored one")
	case differs:
		return row, q.pinStart()
	}
	return row, q.restore(row)
}

// checkScope returns an error if the scope of the caller's token does not cover a stored query.
func (r *Registry) checkScope(caller identity.Caller, row *stored.Row) error {
	if caller.Login.Scope == nil {
		return nil
	}
	return livequery.CheckScopes(caller, r.namesOf(row))
}

// namesOf returns the schema and the name of each table and view that a stored query names.
func (r *Registry) namesOf(row *stored.Row) [][2]string {
	if row.Options.Rerun {
		return row.Options.Reads
	}
	statement, err := r.queries.Parse(row.SQL)
	if err != nil {
		return nil
	}
	namespace, name := statement.TableName(row.Options.Namespace)
	return [][2]string{{namespace, name}}
}

func errNotStored(id string) error {
	return problem.New(problem.UnknownLiveQuery, "live query %q is not stored", id).WithHint("subscribe with sql and the last event's id")
}

// pinStart assigns a position to a new named query that starts without initial rows, so that it can
// be resumed immediately.
func (q *Request) pinStart() error {
	if q.From == nil && q.Since == nil && !q.Snapshot {
		return q.StartAt("latest")
	}
	return nil
}

// restore completes q with the stored query and its position.
func (q *Request) restore(r *stored.Row) (err error) {
	if r.Options.Named {
		q.ID, q.Name = "", livequery.Name(r.Key)
	}
	// As in Kafka, earliest and latest only determine where an acknowledging consumer starts the
	// first time, because the consumer sends the same request on every run.
	if q.Ack == stored.AckClient && !q.Replace && r.Position != nil && q.Since != nil && (*q.Since == Earliest || *q.Since == Latest || q.offset != nil) {
		q.Since, q.From = nil, nil
	}
	if q.Source == "" || q.Source != r.Options.Source && r.Options.Written != nil { // only the row has followed the catalog
		q.outdated = r.Options.Source != ""
		q.SQL, q.Source, q.Translated, q.ViewZone = r.SQL, r.Options.Source, r.Options.Translated, r.Options.ViewZone
	}
	q.Replace, q.written = false, r.Options.Written
	if q.From == nil && q.Since == nil {
		q.From, q.atStored = r.Position, true
	}
	o := &r.Options
	q.Namespace, q.Snapshot, q.LastRows, q.Coalesce, q.Ack, q.mark = o.Namespace, o.Snapshot, o.LastRows, o.Coalesce, cmp.Or(q.Ack, o.Ack), o.Mark
	q.Params, err = r.Params()
	return err
}

// takeOver ends the open subscription to the stored query that q names, and reports whether that one
// may have stored a reset since row was read. The new subscription starts at the old one's position,
// which may be later than the stored position. If the old one has stored its last position since row
// was read, takeOver returns stored.ErrConflict.
func (r *Registry) takeOver(q *Request, row *stored.Row) (mayChange bool, err error) {
	if row == nil || q.Name == "" || q.hosted {
		return false, nil
	}
	before := r.store.Latest(q.key)
	if before == nil && r.store.HasRewritten(row) {
		return false, stored.ErrConflict
	}
	if before == nil {
		return false, nil
	}
	before.Subscriber.Dismiss(resumedElsewhere(q.Name))
	row.IncludeDelivered(before)
	if at, _ := before.Confirmed(); q.atStored && q.Ack != stored.AckClient && !at.IsZero() && (row.Position == nil || at.Covers(*row.Position)) {
		q.From = &at
	}
	return q.mark != 0 && (before.Subscriber.IsRunning() || before.Mark() != q.mark), nil
}

func resumedElsewhere(id string) *problem.Error {
	return problem.New(problem.Cancelled, "live query %s was resumed elsewhere", id)
}

// conflictProblem converts stored.ErrConflict to a user-facing error, and returns other errors unchanged.
func conflictProblem(err error, name string) error {
	if errors.Is(err, stored.ErrConflict) {
		return problem.New(problem.Serialization, "live query %s is being changed by several clients at once", name).WithHint("try again")
	}
	return err
}

// Ack acknowledges all events up to a position for the named live query. The acknowledgment is
// durable when Ack returns: the query resumes at that position, or at a later one that was already
// acknowledged. A position that was delivered to another user, under another name or before the
// last reset has no effect. The caller's identity is in ctx.
func (r *Registry) Ack(ctx context.Context, name string, at log.Position) error {
	if name == "" {
		return problem.New(problem.BadRequest, "only a live query with a name can be acknowledged").WithHint("subscribe with name=...")
	}
	if err := r.log.Reach(ctx, at); err != nil {
		if problem.Is(err, problem.PositionInvalid) && r.hasOtherMark(ctx, name, at) {
			return nil // the position belongs to a log that was lost or replaced
		}
		return err
	}
	return conflictProblem(stored.Retry(func() error { return r.ack(ctx, name, at) }), name)
}

// hasOtherMark reports whether a position's mark differs from that of the named query.
func (r *Registry) hasOtherMark(ctx context.Context, name string, at log.Position) bool {
	caller, _ := identity.FromContext(ctx)
	row, err := r.resolve(ctx, &Request{Name: name}, caller)
	_, m := tag.CutMark(at)
	return err == nil && m != 0 && m != row.Options.Mark
}

func (r *Registry) ack(ctx context.Context, name string, at log.Position) error {
	caller, _ := identity.FromContext(ctx)
	q := Request{Name: name}
	row, err := r.resolve(ctx, &q, caller)
	if err != nil {
		return err
	}
	if at.IsZero() && at.Tag() != 0 {
		return nil // the start of the log, as from=earliest reports it
	}
	var t *catalog.Table
	group := log.GroupID(1) // the positions of a query that is executed again include all groups
	if !row.Options.Rerun {
		if t, err = r.tableOf(row); err != nil {
			return err
		}
		group = r.log.TableGroup(t.ID)
	}
	if err := r.log.Placement().Require(log.GroupSet(0).With(group)); err != nil {
		return err
	}
	if at.Part(group).Index == 0 {
		return problem.New(problem.PositionInvalid, "the position %s is of another table", at).WithHint("acknowledge the position of an event of this live query")
	}
	at, m := tag.CutMark(at)
	if m != 0 && m != row.Options.Mark {
		// This node may not have applied the last reset yet. The write then fails with stored.ErrConflict.
		return r.store.Verify(ctx, row)
	}
	if row.Position != nil && !advances(at, *row.Position, group) {
		return nil
	}
	if at.Tag() == 0 && caller.Name == row.Owner && t != nil {
		at = at.WithTag(r.tagAt(ctx, caller, &q, t, at, row))
	}
	return r.store.SetPosition(ctx, row, at)
}

// advances reports whether at replaces the stored position of a query whose table is in group.
func advances(at, stored log.Position, group log.GroupID) bool {
	if !stored.Covers(at) {
		return at.Covers(log.PositionOf(stored.Part(group))) // at may just include more groups
	}
	// After a reset, the same position can arrive with a different tag.
	return at.Covers(stored) && at.Tag() != stored.Tag() && (at.Tag() != 0 || stored.Tag() == tag.Void)
}

// tagAt returns the tag that a stored query had for its owner at an untagged position, or 0 if it
// is unknown. The tag ensures that a later request with different claims gets a reset.
func (r *Registry) tagAt(ctx context.Context, owner identity.Caller, q *Request, t *catalog.Table, at log.Position, row *stored.Row) log.Tag {
	statement, err := r.queries.Parse(q.SQL)
	if err != nil {
		return 0
	}
	statement.Params, statement.Coalesce = q.Params, q.Coalesce
	vs, err := r.visibility.Evaluate(ctx, owner, t, statement)
	if err != nil {
		return 0
	}
	defer vs.Close()
	query, err := vs.Compile(t)
	if err != nil || row.IsUntagged() && vs.DependsOnToken(query) {
		return 0
	}
	if r.log.RestoredSince(t.ID, at) && (row.Position == nil || !r.log.HasTag(*row.Position, t, query.Tag)) {
		return 0 // this cluster's tag would prevent the reset; see isFromBackup
	}
	switch vs.ChangedAfter(at, query) {
	case "":
		return query.Tag
	case event.OtherRows:
		if before := vs.Reconstruct(ctx, query, at, row.Created); before != nil {
			return before.Tag
		}
	}
	return 0
}

// tableOf returns the table of a stored query.
func (r *Registry) tableOf(q *stored.Row) (*catalog.Table, error) {
	statement, err := r.queries.Parse(q.SQL)
	if err != nil {
		return nil, err
	}
	return r.options.Materializer.Catalog().Table(statement.TableName(q.Options.Namespace))
}

// Status describes a stored live query.
type Status struct {
	ID        string
	Table     string // qualified name; empty: the table was dropped
	Owner     string
	Named     bool          // kept when its subscriber disconnects
	Connected bool          // a subscriber is connected to this node
	Position  *log.Position // nil: its subscriber has not received all initial rows
	Behind    int64         // changes of the table after Position; negative: unknown
}

// Statuses returns the stored live queries, ordered by ID.
func (r *Registry) Statuses() ([]Status, error) {
	if r.store == nil {
		return nil, nil
	}
	var all []Status
	err := r.store.Each(func(q *stored.Row) { all = append(all, r.status(q)) })
	return all, err
}

func (r *Registry) status(q *stored.Row) Status {
	s := Status{ID: livequery.Name(q.Key), Owner: q.Owner, Named: q.Options.Named, Position: q.Position, Behind: -1}
	if sub := r.find(q.Key); sub != nil {
		s.Connected = true
		if sent := sub.entry.Sent(); !sent.IsZero() && q.Options.Ack != stored.AckClient {
			s.Position = &sent
		}
	}
	if reads := q.Options.Reads; len(reads) > 0 {
		s.Table = reads[0][0] + "." + reads[0][1]
		return s
	}
	t, err := r.tableOf(q)
	if err != nil {
		return s // the table was dropped
	}
	s.Table = t.QualifiedName()
	if s.Position == nil || !r.log.Placement().Served().Has(r.log.TableGroup(t.ID)) {
		return s
	}
	if ends, err := r.log.TableEnds(t, *s.Position); err == nil {
		s.Behind = r.log.CountAfter(t.ID, ends)
	}
	return s
}
