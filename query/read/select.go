package read

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/references"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/view/align"
)

// This file has the steps of a SELECT. Prepare finds the plan for its text in the cache, or makes
// one: DuckDB parses the query, its tables and views are looked up in the catalog, and their names
// are replaced. Run answers the query from the state if it can. Otherwise it opens a snapshot of
// the tables in DuckDB, leaves out the data files that cannot have a row of the result, and streams
// the rows.

// Prepare parses and plans a statement. cached reports whether the plan came from the cache.
func (e *Engine) Prepare(ctx context.Context, c *call.Call, piece parse.Piece) (p *Prepared, cached bool, err error) {
	r, err := e.reader()
	if err != nil {
		return nil, false, err
	}
	catalog := c.Catalog(e.Materializer)
	key, normal := keyOf(r, c, piece)
	key.private = catalog.IsPrivate()
	if key.private && c.Translated {
		if p := e.Plans.findHosted(key); p != nil {
			if p, err = p.at(piece, normal, catalog.Version()); err != nil {
				return nil, true, err
			}
			return p.within(catalog), true, nil
		}
	}
	if p, ok := e.Plans.find(key, c, catalog); ok {
		p, err = p.at(piece, normal, catalog.Version())
		return p, true, err
	}
	parsed, err := parse.Parse(piece)
	if err != nil {
		return nil, false, err
	}
	p = &Prepared{Parsed: parsed}
	sel, isQuery := QueryOf(parsed.Statement)
	if !isQuery {
		if err := e.CheckSyntax(ctx, parsed); err != nil {
			return nil, false, err
		}
		if !parse.HasSecret(parsed.Statement) {
			e.Plans.keep(key, p)
		}
		return p, false, nil
	}
	if p.Query, err = e.Plan(ctx, withoutSnapshot(c), catalog, sel); err != nil {
		return nil, false, call.Statement{Text: parsed.Text}.Inner(err, sel.Text)
	}
	p.current(c.Tables(catalog)) // called because it registers the tables with the session
	switch {
	case !p.fits(normal):
	case key.private && c.Translated && p.readsOnlyHosted():
		key.private = false
		e.Plans.keep(key, p.within(catalog.Committed()))
	default:
		e.Plans.keep(key, p)
	}
	return p, false, nil
}

// QueryOf returns the query of a SELECT, or of an EXPLAIN or DECODE of a SELECT. It returns false for
// other statements.
func QueryOf(st parse.Statement) (parse.Select, bool) {
	switch st := st.(type) {
	case parse.Select:
		return st, true
	case parse.Decode:
		return st.Query, true
	case parse.Explain:
		sel, ok := st.Of.(parse.Select)
		return sel, ok
	}
	return parse.Select{}, false
}

// Plan looks up the tables of a query in a catalog and makes its plan. The error is a
// *problem.Error if the query is at fault: SyntaxError, UnknownTable, Forbidden or Unsupported.
// Columns and types are only checked when the query runs.
func (e *Engine) Plan(ctx context.Context, c *call.Call, catalog *catalog.Catalog, sel parse.Select) (*Plan, error) {
	return e.plan(ctx, c, catalog, sel, nil, digitsPlan{})
}

// PlanSearch is like Plan for the query that a write composes, and uses the cache.
func (e *Engine) PlanSearch(ctx context.Context, c *call.Call, sel parse.Select) (*Plan, error) {
	return e.PlanOfSearch(ctx, c, sel, new(LastPlan))
}

func (e *Engine) prepareSearch(ctx context.Context, c *call.Call, sel parse.Select) (_ *Prepared, cached bool, _ error) {
	r, err := e.reader()
	if err != nil {
		return nil, false, err
	}
	cat := c.Catalog(e.Materializer)
	key := planKey{
		text: sel.Text, namespace: c.Namespace, user: c.Caller.Name, watches: authorize.Watches(c.Caller), reader: r,
		private: cat.IsPrivate(), composed: fmt.Sprint(sel.Internal, sel.Bytes), zone: c.ViewZone,
	}
	if p, ok := e.Plans.find(key, c, cat); ok {
		plan := *p.Query
		plan.catalog = cat.Version()
		return &Prepared{Query: &plan}, true, nil
	}
	p := new(Prepared)
	if p.Query, err = e.Plan(ctx, withoutSnapshot(c), cat, sel); err != nil {
		return p, false, err
	}
	p.Query.planner.ofWrite = true
	if p.fits(parse.NormalForm{}) {
		e.Plans.keep(key, p)
	}
	return p, false, nil
}

// PlanStored plans the query of v without the columns that its tables have gained since.
func (e *Engine) PlanStored(ctx context.Context, c *call.Call, catalog *catalog.Catalog, v *catalog.StoredView) (*Plan, error) {
	return e.plan(ctx, c, catalog, parse.Select{Text: v.Query}, v, digitsPlan{})
}

func (e *Engine) plan(ctx context.Context, c *call.Call, catalog *catalog.Catalog, sel parse.Select, within *catalog.StoredView, digits digitsPlan) (*Plan, error) {
	r, err := e.reader()
	if err != nil {
		return nil, err
	}
	sh, err := references.Of(ctx, r.db, sel.Text)
	if err != nil {
		return nil, err
	}
	p := &planner{reader: r, catalog: catalog, caller: c.Caller, within: within, namespace: c.Namespace, Shape: sh, internal: sel.Internal, bytes: sel.Bytes}
	p.exact = new(atomic.Pointer[exactPlan])
	p.viewQuery, p.digitsPlan = e.viewQueries(catalog, c.ViewZone, digits.extents), digits
	p.plan = &Plan{Text: sh.Text, catalog: catalog.Version(), reader: r, planner: p, literals: sh.Literals, clock: sh.Clock, volatile: sh.Volatile, timed: sh.Timed, ticking: sh.Ticking}
	p.repeatable, p.short, p.plan.short = c.Snapshot, new(shortPlans), new(shortText)
	p.plan.source, p.isolated = sel.Text, c.Isolation != nil
	p.numberParameters()
	if err := e.planPivots(ctx, c, p); err != nil {
		return nil, err
	}
	if err := p.rewrite(ctx); err != nil {
		return nil, err
	}
	if len(p.plan.Views) > 0 { // only each view by itself was checked for its depth
		if err := parse.CheckDepth(p.plan.sql); err != nil {
			return nil, problem.New(problem.Unsupported, "the query is too deeply nested with the views that it opens").Because(err)
		}
	}
	return p.plan, nil
}

// Run answers a query and sends the result to out. The query sees changes, which are those of its
// transaction so far, or nil outside of a transaction.
func (e *Engine) Run(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, out result.Sink) error {
	if err := st.CheckNames(st.Catalog(e.Materializer), p.Tables...); err != nil {
		return err
	}
	if err := e.checkRequest(st, p); err != nil {
		return err
	}
	out, err := e.checkFreshness(ctx, st, p, out)
	if err != nil {
		return err
	}
	if p.calls && st.Calls == nil && !st.Describe {
		return callback.ErrNoHandler
	}
	changes = st.Visible(changes)
	if len(p.Tables) > 0 {
		if err := changes.Settle(); err != nil {
			return err
		}
	}
	p, err = e.awaitAligned(ctx, st.Call, p, changes)
	if err != nil {
		return err
	}
	if err := e.alignSnapshot(ctx, st.Isolation, p); err != nil {
		return err
	}
	out = e.warnOfMissingParts(ctx, st.Call, p, e.warnOfOmissions(st.Call, p, out))
	return explainLag(e.answer(ctx, st, p, changes, out))
}

// answer runs a query on keys and indexes, or else in DuckDB.
func (e *Engine) answer(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, out result.Sink) error {
	way, err := e.FromState(ctx, st, p, changes, out)
	if way != "" {
		e.Statements.WithLabelValues(way).Inc()
	}
	if way != "" || err != nil {
		return err
	}
	e.Statements.WithLabelValues("duckdb").Inc()
	st.Usage.Read("duckdb", 0)
	return e.FromDuckDB(ctx, st, p, changes, out)
}

// checkRequest checks the privileges and the parameters with which a plan is to run.
func (e *Engine) checkRequest(st call.Statement, p *Plan) error {
	if err := e.CheckRights(st.Call, p); err != nil {
		return err
	}
	// Without this check, a ? could take the query's own text as its value, since that may be
	// passed to DuckDB as a parameter.
	if n := p.planner.Questions; n > len(st.Params) {
		return problem.New(problem.BadRequest, "not every parameter has a value: the statement takes %d, the request gives %d", n, len(st.Params)).
			WithHint("a value may also stand in the text: WHERE id = 1")
	}
	return nil
}

// FromDuckDB answers a query with DuckDB. If the query fails because others have left it too little
// memory, FromDuckDB runs it again.
func (e *Engine) FromDuckDB(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, out result.Sink) error {
	err := e.inDuckDB(ctx, st, p, changes, out, func(st call.Statement, p *Plan, out result.Sink) error {
		return e.overSnapshot(ctx, st, p, changes, out, func(*snapshot) error { return nil })
	})
	if st.Isolation != nil && errors.Is(err, align.ErrLags) {
		return e.travel(ctx, st, p, changes, out)
	}
	return err
}

// inDuckDB calls run for each attempt of FromDuckDB.
func (e *Engine) inDuckDB(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, out result.Sink, run func(call.Statement, *Plan, result.Sink) error) error {
	p, err := e.asOfSnapshot(ctx, st.Call, p)
	if err == nil {
		p, err = e.withDigits(ctx, st.Call, p, changes)
	}
	if err == nil {
		err = p.misread(st.Call)
	}
	if err != nil {
		return err
	}
	return p.withParameters(st, func(p *Plan, st call.Statement) error {
		return e.retrying(ctx, p, out, func(out result.Sink, own duck.Quota) error {
			return run(st.Within(own), p, out)
		})
	})
}

// withParameters calls run, and calls it again if DuckDB needs other types for the parameters.
func (p *Plan) withParameters(st call.Statement, run func(*Plan, call.Statement) error) error {
	if err := p.checkArrays(st.Params); err != nil {
		return err
	}
	p = p.withDocuments(st.Params)
	attempt := func(p *Plan) error {
		return p.withLists(st, func(st call.Statement) error {
			return p.withIntegers(st, func(st call.Statement) error { return run(p, st) })
		})
	}
	err := attempt(p)
	if problem.Is(err, problem.TypeMismatch) { // which DuckDB reports before it returns a row
		if q := p.withInLists(st.Params); q != nil {
			err = attempt(q)
		}
	}
	return p.explainLists(err, st.Params)
}

// overSnapshot opens a snapshot of the query's tables, calls opened, and runs the query on it.
func (e *Engine) overSnapshot(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, out result.Sink, opened func(*snapshot) error) error {
	snap, err := e.openRepeatable(ctx, st.Call, p, changes)
	if outOfMemory(err) != nil {
		return p.readProblem(err)
	}
	if err != nil {
		return p.explainSameNames(err)
	}
	defer snap.Close()
	if !p.hasSameExtents(p.committed, e.Materializer.Extents()) { // the snapshot may have the rows that need them
		return restart.ErrCatalogChanged
	}
	if err := opened(snap); err != nil {
		return err
	}
	if p, _, err = p.over(ctx, st.Call, snap, changes); err != nil {
		return err
	}
	if p.carried != nil {
		out = &digitsSink{Sink: out, carried: slices.Clone(p.carried)}
	}
	return p.stream(ctx, st, snap.Snapshot, out)
}

// open begins a DuckDB transaction that shows the tables of a plan.
func (e *Engine) open(ctx context.Context, c *call.Call, p *Plan, changes *access.Pending) (*snapshot, error) {
	past, err := e.moments(ctx, c, p.past)
	if err != nil {
		return nil, err
	}
	r := duck.Read{
		Past: past, Tables: p.Tables, Computed: p.computed(true), Own: p.computed(false), Caller: c.Caller, Catalog: p.catalog, Text: p.sql,
		Quota: c.Quota.Within(e.PerQuery), Enums: p.enums, Host: c.Host,
	}
	if p.planner.catalog.IsPrivate() {
		if err := r.UsePrivate(p.planner.catalog); err != nil {
			return nil, err
		}
	} else if c.Isolation != nil {
		r.ComputeFrom(c.Isolation.Catalog)
	} else if s := p.planner.repeatable; s != nil {
		r.ComputeFrom(s.Catalog)
	}
	if p.clock {
		r.Now = &c.Now
	}
	snap, err := e.openWithPolicies(ctx, c, p, changes, func(policies boundPolicies) (*duck.Snapshot, error) {
		for i := range r.Past {
			r.Past[i].Known = policies.convertedColumns(r.Past[i].Table)
		}
		return p.reader.mirrors.Open(ctx, r)
	})
	if err != nil {
		return nil, err
	}
	if e.usesIndexes(c) {
		snap.state = e.Materializer
	}
	if p.isolation != nil {
		err = e.rewindToSnapshot(ctx, p.isolation, p, snap, changes)
	} else {
		err = p.rewind(ctx, snap)
	}
	if err == nil && len(p.pivots) > 0 {
		snap.shared = true
		err = p.makeEnums(ctx, c, snap, changes)
	}
	if err != nil {
		snap.Close()
		return nil, err
	}
	return snap, nil
}

// stream runs the plan's query on a snapshot and sends its rows to out.
func (p *Plan) stream(ctx context.Context, st call.Statement, snap *duck.Snapshot, out result.Sink) error {
	if h := p.handler(st.Call); h != nil {
		turn, err := snap.Connect(ctx, h)
		if err != nil {
			return err
		}
		out = exclusiveSink{out, turn}
	}
	rows, err := snap.QueryInTime(ctx, p.sql, p.given(st.Params))
	if err != nil {
		return p.readProblem(err)
	}
	defer rows.Close()
	if err := out.Begin(p.columnsOf(rows.Columns())); err != nil {
		return err
	}
	sum := result.Summary{Position: snap.Position, PlanCache: st.PlanCache}
	for {
		ok, err := rows.Next()
		if err != nil {
			return p.readProblem(err)
		}
		if !ok {
			return out.End(sum)
		}
		if err := out.Row(rows.Values()); err != nil {
			return err
		}
		if sum.RowCount++; sum.RowCount%rowsPerYield == 0 {
			_ = admission.Yield(ctx) // rows.Next reports the end of ctx
		}
	}
}

// rowsPerYield is the number of result rows between two calls of admission.Yield.
const rowsPerYield = 128

// CheckSyntax checks with DuckDB the syntax of those parts of a statement that PostgreSQL's grammar
// does not cover.
func (e *Engine) CheckSyntax(ctx context.Context, parsed parse.Parsed) error {
	queries, at := parsed.Hidden()
	if sel, ok := QueryOf(parsed.Statement); ok {
		queries, at = append(queries, sel.Text), append(at, max(0, strings.LastIndex(parsed.Text, sel.Text)))
	}
	for i, q := range queries {
		if _, err := references.Of(ctx, e.current.Load().db, q); problem.Is(err, problem.SyntaxError) {
			p := problem.As(err)
			return p.At(max(1, p.Position+parse.CharPosition(parsed.Text, at[i])-1))
		}
	}
	return nil
}
