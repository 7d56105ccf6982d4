package subscribe

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/view/align"
	"kalamlog.dev/kalam/subscribe/queryset"
)

// SetQuery is one live query of a set.
type SetQuery struct {
	// Resumes reports that the subscriber already shows rows of the query, so the other queries
	// must not advance without it. A new query takes part once its initial rows are complete.
	Resumes bool
	// Open starts the subscription, which must end with ctx. It must not be named or coalesced.
	Open func(ctx context.Context) (*Subscription, error)
}

// NewSet starts the queries. The set ends with ctx, and the caller must close it.
func (r *Registry) NewSet(ctx context.Context, queries []SetQuery) *queryset.Set {
	all := make([]queryset.Query, len(queries))
	for i, q := range queries {
		all[i] = queryset.Query{Resumes: q.Resumes, Open: q.openMember}
	}
	return queryset.New(ctx, all, queryset.Options{
		AtEnd: r.results.AtEnd, Logger: r.options.Logger,
		Align: func(tables []log.TableID) *align.Reader {
			return align.New(r.options.Log, r.options.Materializer, tables)
		},
	})
}

func (q SetQuery) openMember(ctx context.Context) (queryset.Subscription, error) {
	s, err := q.Open(ctx)
	if err != nil {
		return nil, err
	}
	if s.table == nil {
		return setMember{s}, nil
	}
	if s.request.LastRows > 0 && s.table.source.Query().Table.Kind != catalog.Stream {
		s.Close()
		return nil, problem.New(problem.BadRequest, "in a set, last_rows is only for streams").WithHint("use ORDER BY and LIMIT")
	}
	if rows, ok := s.table.source.(*rowSource); ok {
		rows.bookmarksInLog = false // a set moves tags to other positions
	}
	return setMember{s}, nil
}

// setMember implements queryset.Subscription.
type setMember struct{ *Subscription }

func (m setMember) Pin(p log.Position)                    { m.producer().Pin(p) }
func (m setMember) TablePart(p log.Position) log.Position { return m.producer().TablePart(p) }
func (m setMember) ReadBy() log.Position                  { return m.producer().ReadBy() }

func (m setMember) AppendTables(ids []log.TableID) []log.TableID {
	return m.producer().AppendTables(ids)
}

// WholeAt lets a query of one view stay before a span. A rerun cannot read the rows from before it.
func (m setMember) WholeAt(p log.Position) (log.Position, bool) {
	if placed := m.registry.log.Placement().Placed(); placed != 0 {
		if groups := m.groups() & placed; len(groups.Of(p).Parts()) < groups.Len() {
			return p, false // this node has just lost one of them
		}
	}
	if whole := m.producer().IsWhole(p); whole || m.table == nil {
		return p, whole
	}
	before, err := m.registry.options.Materializer.Readiness().LastWhole(m.table.guard.Table(), p)
	group := m.registry.log.TableGroup(m.table.guard.Table())
	others := slices.DeleteFunc(slices.Clone(p.Parts()), func(part log.Part) bool { return part.Group == group })
	return before.Max(log.PositionOf(others...)), err == nil
}

func (m setMember) IsAt(p log.Position) (at bool) {
	if m.life.beginNext(m.confirmPrevious) != nil {
		return false
	}
	defer func() { at = m.life.endNext() == nil && at }()
	return m.producer().IsAt(p)
}
