package subscribe

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/callers"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/read/freshness"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/rerun"
	"kalamlog.dev/kalam/subscribe/tag"
)

// rerunQuery is the producer of a query that is executed again when its rows change.
type rerunQuery struct {
	*rerun.Reader
	life        *lifetime
	names       []freshness.Name
	caller      *callers.Caller
	callerIsOwn bool // caller is not shared with other subscriptions
}

// needsRerun reports whether err may only mean that a query cannot be maintained incrementally.
func (r *Registry) needsRerun(err error) bool {
	p := problem.As(err)
	return p != nil && r.options.Evaluate != nil && !errors.Is(err, compiled.ErrRequest) && slices.Contains([]problem.Code{
		problem.Unsupported, problem.SyntaxError, problem.OutOfRange, problem.UnknownColumn, problem.DuplicateColumn, problem.TypeMismatch,
	}, p.Code)
}

// openRerun opens s as a rerunQuery. After an error, nothing remains open.
func (s *Subscription) openRerun(ctx context.Context, caller identity.Caller) error {
	r, q := s.registry, &s.request
	piece, err := parse.SubscribedQuery(q.SQL)
	if err != nil {
		return err
	}
	p := &rerunQuery{life: &s.life, caller: callers.FromContext(ctx)}
	if p.caller == nil {
		p.caller, p.callerIsOwn = r.Callers().Watch(caller), true
	}
	sub := rerun.Subscriber{ID: s.ID(), SQL: q.SQL, Out: &s.out, Caller: p.caller.Latest, From: q.From, Snapshot: q.Snapshot}
	switch {
	case q.Since != nil:
		sub.From, sub.Snapshot = nil, false
	case q.From == nil && q.atStored && q.Name != "": // the subscriber may have some of the initial rows
		sub.From = new(log.Position{}.WithTag(tag.Void))
	}
	p.Reader, err = r.reruns.Open(ctx, read.LiveQuery{
		Piece: piece, Params: q.Params, Namespace: q.namespace(), Translated: q.Translated, ViewZone: q.ViewZone, Timeout: q.Timeout, Memory: q.Memory,
		Long: parse.LongResultsOf(q.SQL),
	}, sub)
	if err = cmp.Or(err, q.checkRerun()); err != nil {
		p.Close()
		return err
	}
	p.names = p.Names()
	s.setProducer(p)
	s.entry.SQL, s.entry.Options.Reads = q.SQL, p.names
	s.entry.Options.Rerun, s.entry.Options.Translated, s.entry.Options.ViewZone = true, q.Translated, q.ViewZone
	if sub.From != nil {
		s.entry.StartAt(*sub.From)
	} else if !sub.Snapshot {
		q.From = new(p.Start())
		s.entry.StartAt(*q.From)
	}
	return nil
}

// checkRerun rejects the options that need the changes of one table.
func (q *Request) checkRerun() error {
	switch {
	case q.LastRows > 0:
		return errLastRows
	case q.Since != nil && (*q.Since != Latest || q.offset != nil):
		return problem.New(problem.Unsupported, "this query has no history, because it is not maintained from the changes of one table").
			WithHint("leave out from, or subscribe to a materialized view of the query")
	}
	return nil
}

// Advance returns without events if it is interrupted.
func (p *rerunQuery) Advance(ctx context.Context) error {
	if err := p.Reader.Advance(ctx); !errors.Is(err, errStale) {
		return err
	}
	return nil
}

func (p *rerunQuery) Relations(*catalog.Catalog) []freshness.Name { return p.names }

func (p *rerunQuery) Caller() *callers.Caller        { return p.caller }
func (p *rerunQuery) FollowCaller(context.Context)   { p.caller.Follow(p) }
func (p *rerunQuery) FollowCatalog(*catalog.Catalog) { p.Recheck() }
func (p *rerunQuery) CatchUp()                       { p.CallerChanged(p.caller.Ended()) }

// The positions of such a query include all Raft groups, also those of its policies.

func (*rerunQuery) TablePart(p log.Position) log.Position         { return p }
func (*rerunQuery) ResumePosition(sent log.Position) log.Position { return sent }
func (*rerunQuery) ReadBy() log.Position                          { return log.Position{} }

func (p *rerunQuery) IsAt(at log.Position) bool { return p.Covers(at) }

// CallerChanged implements callers.Follower.
func (p *rerunQuery) CallerChanged(ended *problem.Error) {
	if ended != nil {
		p.life.Dismiss(ended)
	}
	p.Recheck()
}

func (p *rerunQuery) Close() {
	p.caller.Unfollow(p)
	if p.callerIsOwn {
		p.caller.Close()
	}
	if p.Reader != nil {
		p.Reader.Close()
	}
}
