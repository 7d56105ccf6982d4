package dump

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/parse"
)

// view is a stored query. table is nil unless it is that of a materialized view or a queue.
type view struct {
	*catalog.StoredView
	table *catalog.Table
}

// generation returns the generation of a derived table that a script reproduces.
func generation(t *catalog.Table) *catalog.Generation { return t.Derived.Generations()[0] }

// viewsInOrder returns all stored queries, each after those that it reads.
func (s *Script) viewsInOrder() (ordered []view) {
	seen := map[string]bool{}
	var visit func(namespace, name string)
	visit = func(namespace, name string) {
		v := view{StoredView: s.Catalog.StoredView(namespace, name)}
		if t, err := s.Catalog.Table(namespace, name); err == nil && t.Derived != nil {
			v = view{s.Catalog.RefreshedQuery(t, generation(t)), t}
		}
		if v.StoredView == nil || seen[v.QualifiedName()] {
			return
		}
		seen[v.QualifiedName()] = true
		for _, u := range sortedUses(v.Uses) {
			visit(u.Namespace, u.Name)
		}
		ordered = append(ordered, v)
	}
	for _, t := range s.tables() {
		visit(t.Namespace, t.Name)
	}
	for _, v := range s.Catalog.StoredViews() {
		visit(v.Namespace, v.Name)
	}
	return ordered
}

func sortedUses(uses []catalog.ViewUse) []catalog.ViewUse {
	return slices.SortedFunc(slices.Values(uses), func(a, b catalog.ViewUse) int { return strings.Compare(a.String(), b.String()) })
}

// sources returns the tables that a query reads, directly or through plain views.
func (s *Script) sources(uses []catalog.ViewUse) (tables []*catalog.Table) {
	for _, u := range sortedUses(uses) {
		if v := s.Catalog.StoredView(u.Namespace, u.Name); v != nil {
			tables = append(tables, s.sources(v.Uses)...)
		} else if t, err := s.Catalog.Table(u.Namespace, u.Name); err == nil {
			tables = append(tables, t)
		}
	}
	return tables
}

func (s *Script) readsPlainViews(t *catalog.Table) bool {
	return slices.ContainsFunc(generation(t).Uses, func(u catalog.ViewUse) bool { return s.Catalog.StoredView(u.Namespace, u.Name) != nil })
}

// anyView adds a stored query to a script of all definitions.
func (s *Script) anyView(ctx context.Context, v view) error {
	if v.table == nil {
		return s.View(ctx, v.StoredView)
	}
	// A view must not inherit the row security that its source got automatically. The script sets
	// the final state of the source later.
	for _, source := range s.sources(v.Uses) {
		if s.security(v.table) == "" && source.Derived != nil && s.security(source) != "" {
			s.addf("ALTER TABLE %s DISABLE ROW LEVEL SECURITY", nameOf(source))
		}
	}
	return s.derived(ctx, "CREATE", v.table)
}

// View adds a plain view.
func (s *Script) View(ctx context.Context, v *catalog.StoredView) error {
	query, err := s.query(ctx, v, len(v.Columns))
	with := when(v.Options() != nil, " WITH ("+strings.Join(v.Options(), ", ")+")")
	s.addf("CREATE VIEW %s (%s)%s AS\n%s", qualified(v.Namespace, v.Name), sqlquote.Idents(v.ColumnNames()), with, query)
	s.comments(viewComments(v))
	s.warnOfAliases(v, slices.ContainsFunc(v.Columns, func(c catalog.ViewColumn) bool { return c.Aliased != nil }))
	return err
}

// Triggers adds the triggers of a view.
func (s *Script) Triggers(v *catalog.StoredView) {
	for _, o := range s.Catalog.Objects().OnView(v) {
		s.Object(o)
	}
}

// warnOfAliases warns of the types that a query in Kalam's dialect cannot give to its columns.
func (s *Script) warnOfAliases(v *catalog.StoredView, aliased bool) {
	if aliased {
		s.warnf("columns of %s may be restored as TEXT in place of their PostgreSQL types; pg_dump keeps these", v.QualifiedName())
	}
}

// query returns the text of a stored query that has the given number of columns.
func (s *Script) query(ctx context.Context, v *catalog.StoredView, columns int) (string, error) {
	query, narrowed, err := s.Reads.Restate(ctx, s.Catalog, v)
	if err != nil || !narrowed {
		return query, err
	}
	shown, err := s.columnsOf(ctx, query)
	if len(shown) != columns {
		s.warnf("the query of %s cannot be restated without the columns that its tables have gained; correct it by hand", v.QualifiedName())
	}
	return query, err
}

// columnsOf returns the columns of a query, or none if the query is invalid.
func (s *Script) columnsOf(ctx context.Context, query string) (shown []catalog.ViewColumn, _ error) {
	root := *s.Call
	root.Caller = identity.Root
	plan, err := s.Reads.Plan(ctx, &root, s.Catalog, parse.Select{Text: query})
	if err == nil {
		shown, err = s.Reads.Columns(ctx, &root, plan)
	}
	if errors.Is(err, restart.ErrCatalogChanged) {
		return nil, err
	}
	return shown, ctx.Err()
}

// derived adds a materialized view or a queue. verb is CREATE or CREATE OR REPLACE.
func (s *Script) derived(ctx context.Context, verb string, t *catalog.Table) error {
	s.warnOfAliases(t.AsView(), slices.ContainsFunc(t.Schema().Columns, func(c row.Column) bool { return c.Type.Format() != nil }))
	g := generation(t)
	if t.Derived.Next != nil && t.Derived.Next != g {
		s.warnf("%s is being rebuilt; its statement has the previous definition", t.QualifiedName())
	}
	names := slices.DeleteFunc((&row.Schema{Columns: t.QueryColumns()}).ColumnNames(), validate.IsReservedColumn)
	count := len(names)
	if t.Kind == catalog.User {
		count++
	}
	query, err := s.query(ctx, s.Catalog.RefreshedQuery(t, g), count)
	if err == nil && t.Kind == catalog.User {
		names, err = s.withUserColumn(ctx, t, query, names)
	}
	list := sqlquote.Idents(names)
	if key := visibleNames(t, t.Schema().Key); key != nil && !t.IsQueue() {
		list += ", PRIMARY KEY (" + sqlquote.Idents(key) + ")"
	}
	s.addf("%s %s %s (%s)\n %s AS\n%s", verb, strings.ToUpper(t.Noun()), nameOf(t), list, derivedOptions(t, s.optionsOf(t)), query)
	if t.Options.DeadLetters {
		s.addf("ALTER TABLE %s SET (dead_letters = true)", nameOf(t))
	}
	return err
}

// withUserColumn inserts _user into names at its position in the query. The table has it first.
func (s *Script) withUserColumn(ctx context.Context, t *catalog.Table, query string, names []string) ([]string, error) {
	if g := generation(t); g.Refresh > 0 {
		return slices.Insert(names, g.UserColumn, catalog.UserColumn), nil
	}
	shown, err := s.columnsOf(ctx, query)
	at := slices.IndexFunc(shown, func(c catalog.ViewColumn) bool { return c.Name == catalog.UserColumn })
	if at < 0 || at > len(names) {
		at = 0
		s.warnf("the position of %s in the column list of %s is unknown; check it by hand", catalog.UserColumn, t.QualifiedName())
	}
	return slices.Insert(names, at, catalog.UserColumn), err
}

func derivedOptions(t *catalog.Table, shared catalog.TableOptions) *options {
	with, g := new(options), generation(t)
	if q := t.Derived.Queue; q != nil {
		with.duration("lease", time.Duration(q.Lease))
		with.number("attempts", int64(q.Attempts))
		with.text("ordered_by", strings.Join(visibleNames(t, q.OrderedBy), ", "))
		with.text("start", when(q.FromNow, string(catalog.FromNow)))
	} else {
		with.text("type", string(t.Kind))
		with.number("partitions", int64(t.Partitions))
	}
	if g.Refresh == catalog.ManualRefresh {
		with.text("refresh", "manual")
	} else {
		with.duration("refresh", time.Duration(g.Refresh))
	}
	if g.Budget != matview.DefaultBudget {
		with.number("budget", g.Budget)
	}
	with.duration("lateness", time.Duration(g.Lateness))
	with.text("event_time", strings.Join(g.EventTime, ", "))
	with.duration("idle_timeout", time.Duration(g.IdleTimeout))
	with.duration("ttl", time.Duration(g.TTL))
	var decoded []string
	for _, c := range catalog.NewTopicTable("", catalog.Topic{}).Schema().Columns {
		if slices.Contains(g.Decoded, int64(c.ID)) {
			decoded = append(decoded, c.Name)
		}
	}
	with.text("decode", strings.Join(decoded, ", "))
	shared.DeadLetters = false // only ALTER TABLE accepts it
	with.table(shared)
	return with
}

// refreshAsOwner replaces the rows that a view with refresh got while root owned it, and makes it
// accept the final owners of the plain views that it reads. t may be nil.
func (s *Script) refreshAsOwner(ctx context.Context, t *catalog.Table) error {
	if t == nil || generation(t).Refresh == 0 {
		return nil
	}
	v, owner := s.Catalog.RefreshedQuery(t, generation(t)), *s.Call
	owner.Caller, owner.Namespace = authorize.PolicySubject(s.Catalog, v), v.Home
	switch plan, err := s.Reads.PlanStored(ctx, &owner, s.Catalog, v); {
	case err != nil || !bytes.Equal(plan.DigestViews(), generation(t).Views):
		s.warnf("%s cannot be refreshed by its owner; its copy starts with the rows that root sees", t.QualifiedName())
	case s.readsPlainViews(t):
		return s.derived(ctx, "CREATE OR REPLACE", t)
	case v.Owner != rights.Root:
		s.addf("REFRESH MATERIALIZED VIEW %s", nameOf(t))
	}
	return ctx.Err()
}
