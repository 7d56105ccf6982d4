package read

import (
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/references"
)

// moment is the value of an AS OF clause that is not evaluated yet.
type moment struct {
	isPosition bool
	value      expr.Node
	changes    *changeBounds // replaces the fields above in a call of CHANGES
	at         int           // character in the statement
}

// pastRead is a table that a query reads as of a moment in the past.
type pastRead struct {
	table *catalog.Table
	*moment
}

// momentAt returns the AS OF clause of a table, and removes it from Moments. end is the byte at
// which the table's name ends. If there is no clause, it returns the moment at which the
// surrounding view is read, or nil.
func (p *planner) momentAt(r *references.Table, end int) (*moment, error) {
	if c := p.changesOf(r); c != nil {
		return p.changesMoment(c)
	}
	i := p.asOfAfter(end)
	if i < 0 {
		return p.past, nil
	}
	m := p.AsOf[i]
	p.AsOf = slices.Delete(p.AsOf, i, i+1)
	value, err := parse.Expr(m.Value)
	if err != nil {
		return nil, problem.As(err).At(p.Position(m.At))
	}
	return &moment{isPosition: m.IsPosition, value: value, at: p.Position(m.At)}, nil
}

// readPast returns the SQL that reads a table as of a moment, and the scan in it.
func (p *planner) readPast(r *references.Table, t *catalog.Table, at *moment) (string, []scan) {
	p.plan.past = append(p.plan.past, pastRead{table: t, moment: at})
	name := duck.PastName(len(p.plan.past) - 1)
	s := p.scanOf(r, t, name)
	s.past, s.full = true, true
	switch {
	case p.full && !p.readsDigits(r, t):
		return name, []scan{s}
	case p.full:
		return p.fromFullView(r, s, duck.FullColumns(t))
	case at.isChanges():
		return p.fromFullView(r, s, append(duck.VisibleColumns(t), duck.SystemColumns()...))
	}
	return p.fromFullView(r, s, duck.VisibleColumns(t))
}

// moments evaluates the moments at which the tables of a plan are to be read. On return this node
// has applied the log up to the positions among them.
func (e *Engine) moments(ctx context.Context, c *call.Call, reads []pastRead) ([]duck.Past, error) {
	var out []duck.Past
	for _, r := range reads {
		past, err := e.evaluatePast(ctx, c, r)
		if err != nil {
			return nil, call.At(err, r.at)
		}
		out = append(out, past)
	}
	return out, nil
}

func (e *Engine) evaluatePast(ctx context.Context, c *call.Call, r pastRead) (duck.Past, error) {
	if r.isChanges() {
		changes, err := e.evaluateChanges(ctx, c, r.changes)
		if err == nil {
			err = cmp.Or(e.makeWhole(r.table, changes.Since), e.makeWhole(r.table, changes.Until))
		}
		return duck.Past{Table: r.table, Changes: changes}, err
	}
	m, err := e.evaluateMoment(ctx, c, r.value, func(datum.Value) bool { return r.isPosition })
	if err == nil {
		err = e.makeWhole(r.table, m)
	}
	if err != nil {
		return duck.Past{}, err
	}
	return duck.Past{Table: r.table, Moment: *m}, nil
}

// makeWhole moves a moment within a span to before that span. m may be nil.
func (e *Engine) makeWhole(t *catalog.Table, m *duck.Moment) (err error) {
	for ; m != nil && t != nil && err == nil; t = e.Materializer.Catalog().DroppedTable(t.Predecessor().Table) {
		err = e.leaveSpan(t, m)
	}
	return err
}

func (e *Engine) leaveSpan(t *catalog.Table, m *duck.Moment) (err error) {
	if !m.ByTime {
		if e.Log.Lost(m.Position) == nil { // a span that was open in a backup extends over the lost positions
			m.Position, err = e.Materializer.Readiness().LastWhole(t.ID, m.Position)
		}
		return err
	}
	for { // a span can begin at the time at which another has ended
		s, err := e.Materializer.Readiness().FirstSpan(t.ID, func(s matview.Span) bool { return s.IsOpen() || e.Log.Corrected(s.Ended) > m.Time })
		if err != nil || s.Began > m.Time {
			return err
		}
		m.Time = s.Began - 1
	}
}

func (e *Engine) evaluateMoment(ctx context.Context, c *call.Call, value expr.Node, isPosition func(datum.Value) bool) (*duck.Moment, error) {
	fixed, err := c.Fix(value)
	if err != nil {
		return nil, err
	}
	program, err := expr.CompileLocal(fixed, nil) // it may use the session's time zone
	if err != nil {
		return nil, err
	}
	v, err := program.Eval(datum.Values(nil))
	if err != nil {
		return nil, err
	}
	m := &duck.Moment{ByTime: !isPosition(v)}
	if m.ByTime {
		m.Time, err = momentOf(c, v)
	} else {
		m.Position, err = e.positionOf(ctx, v)
	}
	return m, err
}

func (e *Engine) positionOf(ctx context.Context, v datum.Value) (log.Position, error) {
	if v.Kind() != datum.Text {
		return log.Position{}, problem.New(problem.TypeMismatch, "a position is a text").WithHint("replies and events carry them, such as '1:4711'")
	}
	p, err := log.ParsePosition(v.Str())
	if err != nil {
		return p, err
	}
	return p, e.Log.Reach(ctx, p)
}

func momentOf(c *call.Call, v datum.Value) (int64, error) {
	t, err := datum.CastValue(v, datum.Type{Kind: datum.TimestampTZ})
	switch {
	case err != nil:
		return 0, err
	case t.IsNull():
		return 0, problem.New(problem.InvalidValue, "the moment is NULL")
	case t.Int() > c.Now:
		return 0, problem.New(problem.InvalidValue, "the moment %s lies in the future", t).WithHint("the server's time is %s", datum.IntOf(datum.TimestampTZ, c.Now))
	}
	return max(t.Int(), 0), nil // no change is older, and DuckDB rejects -infinity
}

// changeBounds are the arguments of CHANGES. Each is nil if it is omitted.
type changeBounds struct{ since, until expr.Node }

// changesOf returns the call of CHANGES whose argument r is, or nil.
func (p *planner) changesOf(r *references.Table) *parse.Changes {
	if i := slices.IndexFunc(p.Changes, func(c parse.Changes) bool { return c.At == r.At }); i >= 0 {
		return &p.Changes[i]
	}
	return nil
}

// asOfAfter returns the index of the clause that belongs to the table whose name ends at a byte, or -1.
func (p *planner) asOfAfter(end int) int {
	return slices.IndexFunc(p.AsOf, func(m parse.AsOf) bool { return m.At >= end && parse.IsAlias(p.Text[end:m.At]) })
}

// checkChanges rejects calls of CHANGES that do not stand for a table.
func (p *planner) checkChanges() error {
	for _, c := range p.Changes {
		if !slices.ContainsFunc(p.Tables, func(r *references.Table) bool { return r.At == c.At && !r.CTE }) {
			return problem.New(problem.SyntaxError, "CHANGES belongs in FROM and takes the name of a table").At(p.Position(c.At))
		}
	}
	return nil
}

func (p *planner) changesMoment(c *parse.Changes) (m *moment, err error) {
	if p.past != nil {
		return nil, problem.New(problem.Unsupported, "AS OF cannot be applied to a view that reads CHANGES").WithHint("pass until to CHANGES")
	}
	m = &moment{changes: &changeBounds{}, at: p.Position(c.At)}
	if c.Since != "" {
		m.changes.since, err = parse.Expr(c.Since)
	}
	if err == nil && c.Until != "" {
		m.changes.until, err = parse.Expr(c.Until)
	}
	if err != nil {
		return nil, problem.As(err).At(m.at)
	}
	return m, nil
}

func (m *moment) isChanges() bool { return m != nil && m.changes != nil }

func errNoChanges(namespace, name string) error {
	return problem.New(problem.Unsupported, "%s.%s stores no changes", namespace, name).WithHint("CHANGES reads tables and materialized views")
}

// evaluateChanges evaluates the arguments of CHANGES.
func (e *Engine) evaluateChanges(ctx context.Context, c *call.Call, b *changeBounds) (changes *duck.Changes, err error) {
	changes = &duck.Changes{}
	if b.since != nil {
		changes.Since, err = e.evaluateMoment(ctx, c, b.since, isPositionText)
	}
	if err == nil && b.until != nil {
		changes.Until, err = e.evaluateMoment(ctx, c, b.until, isPositionText)
	}
	return changes, err
}

func isPositionText(v datum.Value) bool {
	if v.Kind() != datum.Text {
		return false
	}
	_, err := log.ParsePosition(v.Str())
	return err == nil
}
