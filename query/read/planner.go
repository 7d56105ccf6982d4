package read

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/references"
)

// planner makes the Plan of a query.
type planner struct {
	invoker *identity.Caller // who runs the whole query; nil: caller
	*reader
	catalog   *catalog.Catalog
	caller    identity.Caller     // whose rights the query is read with
	within    *catalog.StoredView // the view whose query this is; nil: the user's own
	namespace string
	*references.Shape
	full bool    // the query uses a column that only full views have
	past *moment // when a view's tables are read, nil for now
	plan *Plan

	viewQuery func(*catalog.StoredView, parse.LongColumns) (string, error) // see Engine.viewQueries

	repeatable *call.Snapshot // of the call, or nil
	isolated   bool           // the call has an Isolation

	ofWrite  bool                // a write has composed the query
	internal []int               // see parse.Select
	bytes    parse.ResultColumns // likewise
	reads    map[*references.Table]*columnReads
	narrowed bool // columns are hidden from this view or one in it; see laterColumns

	short *shortPlans

	digitsPlan
	exact *atomic.Pointer[exactPlan]
}

// numberParameters renumbers the parameters of a query that does not use all parameters of the
// request, because DuckDB accepts no gaps.
func (p *planner) numberParameters() {
	all := parse.Parameters(p.Text)
	for _, a := range all {
		if !slices.Contains(p.plan.params, a.Number) {
			p.plan.params = append(p.plan.params, a.Number)
		}
	}
	slices.Sort(p.plan.params)
	if n := len(p.plan.params); n == 0 || p.plan.params[n-1] == n {
		p.plan.params = nil
		return
	}
	for _, a := range all {
		place, _ := slices.BinarySearch(p.plan.params, a.Number)
		p.plan.edits = append(p.plan.edits, edit{at: a.At, end: a.End, with: "$" + strconv.Itoa(place+1)})
	}
}

// namesHidden reports whether the query uses a system column or a hidden one.
func (p *planner) namesHidden() bool {
	hidesError := func(r *references.Table) bool {
		names, _, _ := p.tableName(r)
		return len(names) > 0 && slices.Contains(p.hiddenOf(r), catalog.ErrorColumn)
	}
	return slices.ContainsFunc(p.Columns, func(c references.Column) bool {
		name := c.Names[len(c.Names)-1]
		return isHidden(name) || strings.EqualFold(name, catalog.ErrorColumn) && slices.ContainsFunc(p.Tables, hidesError)
	})
}

func isHidden(column string) bool {
	folded := strings.ToLower(column)
	return folded == catalog.UserColumn || folded == catalog.KeyColumn || slices.Contains(duck.SystemColumns(), folded)
}

// rewrite replaces the names of tables by those of their views. If it uses full views, it also
// makes sure that * does not show their additional columns.
func (p *planner) rewrite(ctx context.Context) error {
	if err := p.checkCallerWords(); err != nil {
		return err
	}
	if err := p.checkChanges(); err != nil {
		return err
	}
	p.full, p.reads = p.namesHidden(), p.findColumns()
	p.exposeDigits()
	for _, r := range p.Tables {
		if r.CTE {
			continue
		}
		if err := p.replace(ctx, r); err != nil {
			return err
		}
	}
	if len(p.AsOf) > 0 {
		return problem.New(problem.SyntaxError, "AS OF and AT follow the name of a table").At(p.Position(p.AsOf[0].At))
	}
	if err := p.unqualify(); err != nil {
		return err
	}
	if err := p.qualifyGrouped(); err != nil {
		return err
	}
	if err := p.blobs(); err != nil {
		return err
	}
	if err := p.documents(); err != nil {
		return err
	}
	p.richTypes()
	p.tighten()
	p.joinBytes()
	p.matchCase()
	p.listParameters()
	p.connectCallbacks()
	p.joinLists()
	if p.full {
		if err := p.hide(); err != nil {
			return err
		}
	}
	return p.plan.apply()
}

// replace replaces a table's name by what the query reads instead, with the table's name as alias,
// so that the query can still use it for columns.
func (p *planner) replace(ctx context.Context, r *references.Table) error {
	names, starts, end := p.tableName(r)
	written := r.Name
	if r.Schema != "" {
		written = r.Schema + "." + r.Name
	}
	if len(names) == 0 && r.At >= 0 && r.At < len(p.Text) && p.Text[r.At] == '\'' {
		return problem.New(problem.Forbidden, "files cannot be read by queries").At(p.Position(r.At))
	}
	if !strings.EqualFold(strings.Join(names, "."), written) {
		return problem.New(problem.Unsupported, "table %s is named in a way that is not supported here", written).
			At(p.Position(r.At)).WithHint("write FROM %s", written)
	}
	namespace, name := p.inNamespace(names)
	at, err := p.momentAt(r, end)
	if err != nil {
		return err
	}
	with, scans, err := p.resolveAsCreated(ctx, r, at, namespace, name)
	if err != nil {
		return call.At(err, p.Position(r.At))
	}
	begin := starts[0]
	before := p.tokenBefore(begin)
	// TABLE t and SUMMARIZE t take a name alone, without an alias. FROM does the same and accepts a
	// subquery.
	if before.Is("table") || before.Is("summarize") {
		if before.Is("table") {
			begin = before.Start
		}
		with = "FROM " + with
		scans = shifted(scans, len("FROM "))
	}
	if r.Alias == "" {
		r.Alias = name
		with += " AS " + sqlquote.Ident(name)
	}
	p.plan.edits = append(p.plan.edits, edit{at: begin, end: end, with: with, scans: scans})
	return nil
}

func (p *planner) tokenBefore(at int) (before parse.Token) {
	for t := range parse.Tokens(p.Text[:at]) {
		before = t
	}
	return before
}

// resolve finds the table or view with a name. It returns the SQL that reads it, as of the moment
// at if that is not nil, and the scans in that SQL.
func (p *planner) resolve(ctx context.Context, r *references.Table, at *moment, namespace, name string) (string, []scan, error) {
	internal := duck.Catalog + "." + duck.Internal + "."
	if c := p.computedTable(namespace, name); c != nil {
		if at.isChanges() {
			return "", nil, errNoChanges(namespace, name)
		}
		whole := authorize.Watches(p.caller) && !c.Private && c.Hosted == nil
		return c.Source(whole && !p.catalog.IsPrivate() && p.repeatable == nil && !p.isolated), nil, p.need(reading{computed: c, whole: whole})
	}
	if v := p.catalog.StoredView(namespace, name); v != nil {
		if err := p.need(reading{view: v, past: at != nil}); err != nil {
			return "", nil, err
		}
		if at.isChanges() {
			return "", nil, errNoChanges(namespace, name)
		}
		p.use(r, namespace, name, v.ColumnNames())
		return p.expand(ctx, r, v, at)
	}
	t, err := p.catalog.Table(namespace, name)
	if err != nil {
		return "", nil, authorize.For(p.catalog, p.caller).Missing(p.caller.Reading(), namespace, name, err)
	}
	if err := p.need(reading{table: t, columns: p.reads[r], past: at != nil}); err != nil {
		return "", nil, err
	}
	if !slices.Contains(p.plan.Tables, t) {
		p.plan.Tables = append(p.plan.Tables, t)
	}
	p.use(r, namespace, name, t.Schema().ColumnNames())
	if at = cmp.Or(at, p.snapshotMoment(t)); at != nil {
		sql, scans := p.readPast(r, t, at)
		return sql, scans, nil
	}
	view, columns := internal+sqlquote.Ident(duck.FullViewName(t.ID)), duck.VisibleColumns
	if p.full {
		columns = duck.FullColumns
	}
	if p.readsDigits(r, t) {
		sql, scans := p.fromFullView(r, p.scanOf(r, t, view), columns(t))
		return sql, scans, nil
	}
	if !p.full {
		view = internal + sqlquote.Ident(duck.ViewName(t.ID))
	}
	return view, []scan{p.scanOf(r, t, view)}, nil
}

// computedTable returns the computed table of a name, nil if there is none for the caller.
func (p *planner) computedTable(namespace, name string) *duck.Computed {
	c := p.computed[namespace+"."+name]
	if c != nil && !c.Applies(p.catalog, p.caller) {
		return nil
	}
	return c
}
