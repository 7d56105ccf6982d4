package derived

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/validate"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/define/resultcolumn"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/postgres/digits"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/view/viewplan"
)

// derivation builds the definition of a materialized view or a queue.
type derivation struct {
	*Definer
	parse.CreateDerived
	catalog *catalog.Catalog
	old     *catalog.Table // the view to replace, or nil

	force     bool
	queue     catalog.Queue
	orderedBy []string
	columns   []row.Column // of the query, with _user first
	order     []int        // their positions in SELECT, if the statement has an incremental query
	planned   viewplan.Result

	table      *catalog.Table // without the new generation
	generation catalog.Generation
	inPlace    bool // generation is the active one with other options, and needs no build
	warnings   []string

	needsRefresh bool // the query or its privileges were refused for an incremental view
}

func (d *derivation) define(ctx context.Context) error {
	name, g := d.Table.Table, &d.generation
	d.table = &catalog.Table{Namespace: d.NamespaceOf(name), Name: name.Name, Derived: new(catalog.Derivation)}
	d.table.Derived.Spans = !d.Queue && d.Writer.Has(feature.Pipelines)
	if d.old != nil {
		d.table = ddl.Alter(d.old).Table()
	}
	if err := d.setOptions(); err != nil {
		return err
	}
	g.Query, g.Home = d.Query.Of(d.Text), d.Namespace
	plan, err := d.Reads.PlanView(ctx, d.Call, d.catalog, parse.Select{Text: g.Query})
	if err != nil {
		return d.Inner(err, g.Query)
	}
	g.Uses, g.Views = plan.Uses, plan.DigestViews()
	if err := d.checkSources(ctx, plan); err != nil {
		return err
	}
	shown, err := d.Reads.Columns(ctx, d.Call, plan)
	if err != nil {
		return d.Inner(err, g.Query)
	}
	if err := cmp.Or(d.setColumns(shown), d.checkExpiry()); err != nil {
		return err
	}
	d.warnOfExpiry()
	d.warnOfOrder()
	return d.shape(ctx, plan)
}

// warnOfOrder warns that the view does not store the order of its query. In Kalam's dialect, an order that
// selects the rows is expected to do only that.
func (d *derivation) warnOfOrder() {
	sorts, selects := parse.Ordering(d.generation.Query)
	if sorts && !d.Queue && (d.Translated || !selects) {
		d.warnings = append(d.warnings, "the materialized view "+d.table.QualifiedName()+
			" does not keep the order of its query: add ORDER BY to the queries that read it")
	}
}

// shape defines the table for the planned query, or fits the query to the existing one.
func (d *derivation) shape(ctx context.Context, plan *read.Plan) (err error) {
	switch {
	case d.Queue:
		err = cmp.Or(d.checkOneGroup(), d.defineQueue(ctx))
	case d.old != nil:
		err = d.replaceOld(ctx)
	default:
		err = d.shapeView()
	}
	return cmp.Or(err, d.protect(plan))
}

// checkSources checks the caller's privileges. Apply reads all rows of a source without any check,
// and delays its writers, so an incremental view needs the same ownership as an index.
func (d *derivation) checkSources(ctx context.Context, plan *read.Plan) error {
	c := d.catalog
	if d.generation.Refresh > 0 {
		owner, err := d.Owner()
		if d.old != nil {
			owner, err = c.OwnerOf(d.old.Object()), nil
		}
		if err == nil && !d.Caller.Admin && d.Caller.Login.Scope != nil {
			err = problem.New(problem.Forbidden, "a limited token or EXECUTE AS cannot define a view with refresh, which runs with all privileges of its owner")
		}
		return cmp.Or(err, d.mayRefreshAs(owner), d.checkSettings(c, owner, plan.Tables))
	}
	err := d.mayMaintain(plan)
	for i := 0; err == nil && i < len(plan.Tables); i++ {
		err = d.Materializer.Readiness().AwaitView(ctx, plan.Tables[i])
	}
	return err
}

// mayMaintain checks the privileges for an incremental query.
func (d *derivation) mayMaintain(plan *read.Plan) error {
	k := authorize.For(d.catalog, d.Caller)
	for _, t := range plan.Tables {
		if k.RequireOwner(t.Object()) != nil || k.Require(identity.Select, t) != nil || !k.ShowsAllRows(t) {
			return d.withRefreshHint(errNotOwner(plan, t))
		}
	}
	return d.checkViewOwners(plan)
}

// checkOneGroup rejects a queue whose tables have no common order of commits. It would miss the rows
// that are in its result only briefly.
func (d *derivation) checkOneGroup() error {
	var first *catalog.Table
	for _, s := range d.generation.Sources {
		t := d.catalog.TableByID(s.Table)
		if t.Topic != nil {
			continue
		}
		if first = cmp.Or(first, t); d.catalog.GroupOf(log.Partition{Table: t.ID}) != d.catalog.GroupOf(log.Partition{Table: first.ID}) {
			return problem.New(problem.Unsupported, "a queue cannot read both %s and %s, which are in different Raft groups", first.QualifiedName(), t.QualifiedName()).
				WithHint("let the workers read the other table, or create the queue on a materialized view of both")
		}
	}
	return nil
}

// explainRefusal adds a hint to an error of the planner.
func (d *derivation) explainRefusal(p *problem.Error) error {
	if d.old != nil && d.old.Derived.Generations()[0].Lateness > 0 && p.Code == problem.InvalidDefinition {
		return p.WithHint("%s; a replacement inherits its options, unless it has lateness = ''", p.Hint)
	}
	return d.withRefreshHint(p)
}

func (d *derivation) withRefreshHint(p *problem.Error) error {
	d.needsRefresh = true
	if p.Hint != "" {
		return p
	}
	if d.Queue {
		return p.WithHint("create the queue on a materialized view with a PRIMARY KEY; WITH (refresh = '1 minute') allows any query")
	}
	return p.WithHint("WITH (refresh = '1 minute') runs any query at an interval")
}

// setColumns plans the query, and derives the columns of the table from those that SELECT shows.
func (d *derivation) setColumns(shown []catalog.ViewColumn) error {
	shown, err := resultcolumn.Named(shown, d.Names)
	if err != nil {
		return err
	}
	var order []int
	for i, c := range shown {
		switch {
		case c.Name == catalog.UserColumn && c.Type == "TEXT" && !d.Queue:
			order = slices.Insert(order, 0, i)
		case validate.IsReservedColumn(c.Name) || strings.Contains(c.Name, ".") || len(c.Name) > catalog.MaxNameBytes:
			return problem.New(problem.InvalidDefinition, "%q cannot be the name of a column", c.Name).WithHint("give column %d another name with AS", i+1)
		default:
			order = append(order, i)
		}
	}
	g := &d.generation
	if g.Refresh > 0 || g.Views != nil { // these are planned again
		g.UserColumn = order[0]
	}
	if g.Refresh == 0 {
		d.order = order
		if d.planned, err = d.planWithExpiry(d.planOptions(order)); err != nil {
			return d.explainRefusal(problem.As(err))
		}
		d.storePlan()
	}
	for i, place := range order {
		c := row.Column{Name: shown[place].Name}
		if g.Refresh == 0 {
			c.Type = d.planned.Types[i]
		} else if c.Type, err = resultcolumn.Type(d.catalog, shown[place]); err != nil {
			return err
		}
		c.Type = *cmp.Or(d.AliasedColumn(place), &c.Type)
		if char, ok := d.CharColumns()[place]; ok { // without the length, which its source may outgrow
			c.Spelling, c.Trimmed = "bpchar", char.Trimmed
		} else if slices.Contains(d.Unscaled, place) && c.Type.Base().Kind == datum.Decimal && d.Writer.Has(feature.Pipelines) {
			c.Spelling = "numeric"
		}
		c.Hidden = c.Name == catalog.UserColumn
		c.NotNull = c.Hidden
		d.columns = append(d.columns, c)
	}
	return nil
}

func (d *derivation) planOptions(order []int) viewplan.Options {
	o := viewplan.Options{
		Catalog: d.catalog, Namespace: d.generation.Home, Order: order, Queue: d.Queue, Exact: d.Writer.Has(feature.Safeguards), Version: flowplan.FirstVersion,
		ViewQuery: d.viewQuery, Deep: d.Writer.Has(feature.Conversions),
	}
	if d.Writer.Has(feature.Pipelines) {
		o.Version = flowplan.Version
	}
	return o
}

// viewQuery returns the text of a plain view that the query reads.
func (d *derivation) viewQuery(v *catalog.StoredView) string {
	if strings.Contains(d.generation.Query, parse.UnroundedViews) && d.Writer.Has(feature.Conversions) {
		return digits.UnroundedText(read.ViewQuery(v))
	}
	return read.ViewQuery(v)
}

func (d *derivation) storePlan() {
	g := &d.generation
	g.Plan, g.Sources = d.planned.Plan, d.planned.Sources
	d.describeEvents()
	if d.Writer.Has(feature.Pipelines) && !d.Queue {
		g.Unique = d.planned.Unique
	}
}

// places returns the positions of the named columns of the query.
func (d *derivation) places(names []string) (all []int, _ error) {
	s := &row.Schema{Columns: d.columns}
	for _, name := range names {
		i, ok := s.Column(name)
		if !ok {
			return nil, call.UnknownColumn(s.Fields(), name, parse.Locate(d.Text, name))
		}
		all = append(all, i)
	}
	return all, nil
}

// withUser returns key, preceded by _user if the query has that column.
func (d *derivation) withUser(key []int) []int {
	if !d.columns[0].Hidden {
		return key
	}
	return append([]int{0}, slices.DeleteFunc(slices.Clone(key), func(i int) bool { return i == 0 })...)
}

// declaredKey returns the positions of key columns, if the query cannot return a key twice. A
// refresh checks this each time instead.
func (d *derivation) declaredKey(names []string) ([]int, error) {
	key, err := d.places(names)
	key = d.withUser(key)
	within := func(known []int) bool {
		return !slices.ContainsFunc(known, func(i int) bool { return !slices.Contains(key, i) })
	}
	if err == nil && d.generation.Refresh == 0 && !slices.ContainsFunc(d.keys(), within) {
		err = problem.New(problem.InvalidDefinition, "the query may return several rows with the same key (%s)", strings.Join(names, ", ")).
			WithHint("GROUP BY or DISTINCT ON these columns makes them unique")
	}
	return key, err
}

// keys returns the sets of columns that can be the key, in order of preference. The later ones omit the
// columns that a grouped primary key determines.
func (d *derivation) keys() [][]int { return slices.Concat(d.planned.Keys, d.generation.Unique) }

// shapeView chooses the kind and the key of a new view.
func (d *derivation) shapeView() (err error) {
	t, s, declared := d.table, &row.Schema{Version: 1, Columns: d.columns}, d.Table.Key
	kind, user := catalog.Shared, d.withUser(nil)
	if user != nil {
		kind = catalog.User
	} else if d.planned.AppendOnly && declared == nil && t.Kind != catalog.Shared {
		kind = catalog.Stream
	}
	if t.Kind != "" && t.Kind != kind {
		return problem.New(problem.InvalidDefinition, "the query needs a view of type %s, not %s", kind, t.Kind).WithHint("remove the option type")
	}
	if kind == catalog.Stream && d.Writer.Has(feature.Pipelines) { // each partition of a topic keeps its order of times
		t.Partitions = cmp.Or(t.Partitions, lanesOf(d.catalog, &d.generation, map[log.TableID]bool{}))
	}
	t.Partitions = cmp.Or(t.Partitions, d.TableOptions.Partitions)
	t.Kind, t.Versions = kind, []*row.Schema{s}
	usable := slices.IndexFunc(d.keys(), func(key []int) bool {
		return len(d.withUser(key)) > len(user) && !slices.ContainsFunc(key, func(i int) bool { return !row.CanBeKey(d.columns[i].Type.Kind) })
	})
	switch {
	case kind == catalog.Stream:
	case declared != nil:
		s.Key, err = d.declaredKey(declared)
	case usable >= 0:
		s.Key = d.withUser(d.keys()[usable])
	default:
		d.addHiddenKey(s)
	}
	return err
}

func (d *derivation) addHiddenKey(s *row.Schema) {
	user := d.withUser(nil)
	s.Columns = slices.Insert(s.Columns, len(user), row.Column{Name: catalog.KeyColumn, Type: datum.Type{Kind: datum.UUID}, NotNull: true, Hidden: true})
	s.Key, d.table.Derived.Salt = append(user, len(user)), []byte(rand.Text())
}

// fitOld checks that the query can fill the existing table. As in PostgreSQL, it may only add
// columns at the end.
func (d *derivation) fitOld() error {
	s := d.old.Schema()
	kept := d.old.QueryColumns()
	for i, c := range kept {
		if i >= len(d.columns) || d.columns[i].Name != c.Name || !d.columns[i].Type.Equal(c.Type) {
			return problem.New(problem.InvalidDefinition, "column %d of the new query must be %q of type %s", i+1, c.Name, c.Type).
				WithHint("a replacement can only add columns at the end; otherwise drop the %s first", strings.TrimPrefix(d.old.Noun(), "materialized "))
		}
	}
	for i, c := range d.columns[len(kept):] {
		c.ID = uint32(len(s.Columns) + i + 1)
		d.generation.Added = append(d.generation.Added, c)
	}
	key := visibleKey(s)
	if declared := d.Table.Key; declared != nil && !slices.EqualFunc(declared, key, strings.EqualFold) {
		return problem.New(problem.InvalidDefinition, "the primary key of %s cannot be changed", d.old.QualifiedName())
	}
	if key != nil && !d.Queue {
		if _, err := d.declaredKey(key); err != nil {
			return err
		}
	}
	next := ddl.Activated(ddl.WithNext(d.table, &d.generation))
	return cmp.Or(validate.Table(next), CheckUniqueIndexes(next))
}
