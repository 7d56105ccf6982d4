package subscribe

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/livequery"
	"kalamlog.dev/kalam/query/read/freshness"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/scan"
	"kalamlog.dev/kalam/subscribe/shared"
	"kalamlog.dev/kalam/subscribe/stored"
	"kalamlog.dev/kalam/subscribe/visibility"
)

// tableQuery is the producer of a query that is maintained from the changes of one table.
type tableQuery struct {
	registry *Registry
	request  *Request
	life     *lifetime
	entry    *stored.Entry
	out      *event.Buffer
	client   context.Context //nolint:containedctx // of Subscribe, for its user and connection

	guard         *visibility.Guard
	listener      listener
	source        source
	subscribedDue bool       // Subscribed is still to be sent
	live          *rowSource // source, while all of its events come from the feed; else nil
}

// source computes the events of a subscription: a rowSource for the rows of a table, and a
// shared.Reader for a result. It checks rows with the guard, and adds their events to the buffer.
type source interface {
	// Query returns the query whose rows the subscriber has, or is being sent.
	Query() *compiled.Query
	// Advance works until there are events, the guard is stale, or the feed takes over. Events may
	// precede an error. After ctx ends, the next call continues where this one stopped.
	Advance(ctx context.Context) error
	// Restart makes the subscriber start over with a reset and the current rows of q.
	Restart(q *compiled.Query, reason string)
	// SetVisibility brings the subscriber's rows in line with v. t is the table's current definition.
	SetVisibility(ctx context.Context, t *catalog.Table, v compiled.Visibility) error
	// Position returns the position up to which no events remain to be sent, or zero if it is unknown.
	Position() log.Position
	// Tagged returns p with the tag from which the subscriber can resume.
	Tagged(p log.Position) log.Position
	// IsAt and Pin are those of queryset.Subscription. Only Pin may be called concurrently.
	IsAt(p log.Position) bool
	Pin(p log.Position)
	Close()
}

var errLastRows = problem.New(problem.BadRequest, "last_rows is for queries whose rows are those of the table").WithHint("use ORDER BY and LIMIT")

// openTable opens s as a tableQuery. After an error, nothing remains open.
func (s *Subscription) openTable(ctx context.Context, caller identity.Caller, statement *compiled.Statement, row *stored.Row) error {
	q := &tableQuery{registry: s.registry, request: &s.request, life: &s.life, entry: s.entry, out: &s.out, client: ctx, subscribedDue: true}
	if err := q.open(ctx, caller, statement, finder(caller, statement, s.request.Namespace), row); err != nil {
		q.Close()
		return err
	}
	s.table = q
	s.setProducer(q)
	return nil
}

// finder returns a function that finds the table of a statement.
func finder(caller identity.Caller, statement *compiled.Statement, namespace string) func(*catalog.Catalog) (*catalog.Table, error) {
	namespace, name := statement.TableName(namespace)
	return func(c *catalog.Catalog) (*catalog.Table, error) { return visibility.Table(c, caller, namespace, name) }
}

// open opens the resources for the first call of Next, so that Subscribe can return their errors. row
// is the stored query that s resumes, or nil. After an error, the caller must call Close.
func (s *tableQuery) open(ctx context.Context, caller identity.Caller, statement *compiled.Statement, find func(*catalog.Catalog) (*catalog.Table, error), row *stored.Row) error {
	r := s.registry
	c := r.options.Materializer.Catalog()
	t, err := find(c)
	if err != nil {
		return err
	}
	if s.guard, err = r.visibility.NewGuard(ctx, c, caller, t, statement, s.life); err != nil {
		return err
	}
	r.includeOpenCommit(s.request, t.ID)
	readsHistory, err := r.authorizeStart(ctx, s.request, caller, t)
	if err != nil {
		return err
	}
	compile := func(c *catalog.Catalog) (*compiled.Query, error) {
		now, err := find(c)
		if err != nil {
			return nil, err
		}
		if now.ID != t.ID {
			return nil, compiled.ErrAltered // another table has taken the name
		}
		return s.guard.State().Compile(now)
	}
	if statement.HasResult() {
		err = s.openResult(compile)
	} else {
		err = s.openRows(ctx, compile, readsHistory)
	}
	if err != nil {
		return err
	}
	sql := s.source.Query().SQL // all subscribers of the query share this copy
	s.request.SQL, s.entry.SQL, s.entry.Table = sql, sql, t.ID
	s.resume(ctx, row)
	return s.checkResumed(ctx)
}

func (s *tableQuery) openRows(ctx context.Context, compile func(*catalog.Catalog) (*compiled.Query, error), readsHistory bool) error {
	r := s.registry
	s.listener = listener{life: s.life, entry: s.entry, guard: s.guard, out: s.out, events: r.metrics.events, coalesce: s.request.Coalesce}
	rows := &rowSource{
		options: &r.options, log: r.log, scanner: r.scanner, feeds: r.feeds, watches: r.watches, behind: r.metrics.behind,
		request: s.request, entry: s.entry, guard: s.guard, out: s.out, listener: &s.listener, readsHistory: readsHistory,
	}
	s.source = rows
	return rows.start(ctx, compile)
}

func (s *tableQuery) openResult(compile func(*catalog.Catalog) (*compiled.Query, error)) error {
	r, q := s.registry, s.request
	if q.LastRows > 0 {
		return errLastRows
	}
	query, err := compile(r.options.Materializer.Catalog())
	if err == nil && r.isKept(q.From) {
		var from log.Position
		from, err = r.options.Materializer.Readiness().LastWhole(query.Table.ID, *q.From)
		q.From = &from
	}
	if err != nil {
		return err
	}
	s.source, err = r.results.Open(query, q.From, shared.Subscriber{
		Client: s.client, Out: s.out, Guard: s.guard, Sent: s.entry.Sent, Snapshot: q.Snapshot, AtLeast: q.AtLeast,
	})
	return err
}

// next returns events from the feed, or has work call Advance.
func (s *tableQuery) next(ctx context.Context, work func(context.Context) error) (*event.Delivery, error) {
	for {
		if s.live == nil {
			if err := work(ctx); err != nil || s.out.HasEvents() {
				return nil, err
			}
			if !s.guard.IsStale() {
				s.live, _ = s.source.(*rowSource)
			}
			continue
		}
		if d, err := s.live.receive(ctx); d != nil || err != nil {
			return d, err
		}
		s.live = nil
	}
}

func (s *tableQuery) Advance(ctx context.Context) error {
	err := s.advance(scan.WithClient(ctx, s.client))
	if errors.Is(context.Cause(ctx), errStale) && event.IsEndOf(ctx, err) {
		s.guard.MarkStale() // advance may have cleared it before the interruption, and must run again
		return nil
	}
	if errors.Is(err, visibility.ErrTimed) {
		return errBecameTimed
	}
	return err
}

// advance brings the source up to date with the caller's visibility and the table's columns, and
// advances it.
func (s *tableQuery) advance(ctx context.Context) (err error) {
	for refreshed := false; err == nil; {
		if s.subscribedDue {
			q := s.source.Query()
			s.out.AddSubscribed(livequery.Name(s.entry.Key), q.SQL, q.Table.QualifiedName(), q.Columns)
			s.subscribedDue = false
		}
		switch {
		case !s.guard.IsStale():
			if err = s.source.Advance(ctx); err == nil {
				return nil
			}
		case s.out.HasEvents():
			return nil
		default:
			err = s.refresh(ctx)
		}
		if errors.Is(err, compiled.ErrAltered) {
			err = s.followAlteration()
		}
		if problem.Is(err, problem.UnknownTable) && s.guard.HasSuccessor() && !refreshed {
			s.guard.MarkStale() // the source has noticed it before the guard
			err, refreshed = nil, true
		}
	}
	return err
}

// refresh re-evaluates what the caller may see. If that has changed, the subscriber receives the
// difference or starts over.
func (s *tableQuery) refresh(ctx context.Context) error {
	switch c, err := s.guard.Refresh(ctx, s.source.Query()); {
	case err != nil || c.Table == nil:
		return err
	case c.Restart != nil:
		s.restart(c.Restart, c.Reason)
		return nil
	default:
		return s.source.SetVisibility(ctx, c.Table, s.guard.State().Visibility)
	}
}

// followAlteration recompiles the query text for the current columns of its table. The subscriber
// receives the new columns, a reset and the current rows.
func (s *tableQuery) followAlteration() error {
	t := s.registry.options.Materializer.Catalog().TableByID(s.guard.Table())
	if t == nil {
		return event.TableDropped(s.guard.TableName())
	}
	query, err := s.guard.State().Compile(t)
	if err != nil {
		return err
	}
	s.restart(query, event.OtherColumns)
	return nil
}

// restart replaces the query with one that may have different columns, and starts over.
func (s *tableQuery) restart(query *compiled.Query, reason string) {
	s.subscribedDue = true
	s.source.Restart(query, reason)
}

func (s *tableQuery) Caller() *callers.Caller          { return s.guard.Caller() }
func (s *tableQuery) FollowCaller(ctx context.Context) { s.guard.FollowCaller(ctx) }
func (s *tableQuery) FollowCatalog(c *catalog.Catalog) { s.guard.FollowCatalog(c) }
func (s *tableQuery) CatchUp()                         { s.guard.CatchUp() }
func (s *tableQuery) ReadBy() log.Position             { return s.guard.ReadBy() }
func (s *tableQuery) Pin(p log.Position)               { s.source.Pin(p) }

func (s *tableQuery) IsAt(p log.Position) bool {
	return s.source.IsAt(p) && !s.guard.IsOutdated() && !s.guard.IsStale()
}

func (s *tableQuery) ResumePosition(sent log.Position) log.Position {
	if read := s.source.Position(); !sent.Covers(read) {
		return s.source.Tagged(sent.Max(read))
	}
	return sent
}

func (s *tableQuery) Covers(p log.Position) bool {
	at := s.ResumePosition(s.entry.Sent())
	return at.Covers(s.TablePart(s.registry.options.Materializer.Readiness().Committed(s.guard.Table(), p))) && s.IsWhole(at)
}

func (s *tableQuery) IsWhole(p log.Position) bool {
	return s.registry.options.Materializer.Readiness().WasWhole(s.guard.Table(), p)
}

func (s *tableQuery) AppendTables(ids []log.TableID) []log.TableID {
	return append(ids, s.guard.Table())
}

func (s *tableQuery) Relations(c *catalog.Catalog) []freshness.Name {
	return []freshness.Name{s.guard.NameIn(c)}
}

func (s *tableQuery) TablePart(p log.Position) log.Position {
	return s.registry.log.TablePart(s.guard.Table(), p)
}

func (s *tableQuery) Close() {
	if s.guard != nil {
		s.guard.Close()
	}
	if s.source != nil {
		s.source.Close()
	}
}
