package catalog

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/row"
)

// StoredView is a named query, as defined by CREATE VIEW. It is unrelated to materializer.View,
// which is a read at a position. It is immutable, and is stored as JSON in the definition column of
// system.views.
type StoredView struct {
	Namespace string       `json:"namespace"`
	Name      string       `json:"name"`
	Query     string       `json:"query"` // the original text
	Home      string       `json:"home"`  // the namespace of unqualified names in Query
	Columns   []ViewColumn `json:"columns"`
	Uses      []ViewUse    `json:"uses,omitempty"`
	Owner     string       `json:"owner"`
	Comment   string       `json:"comment,omitempty"`
	Created   int64        `json:"created"` // microseconds

	table *Table // see Table.newDependent
}

// ViewColumn is a column of a StoredView. A view keeps the columns with which it was created, even
// if a * in its query later expands to others.
type ViewColumn struct {
	Name   string `json:"name"`
	Source string `json:"source"`         // its name in the query's result
	Type   string `json:"type"`           // at the time the view was created
	Enum   string `json:"enum,omitempty"` // the qualified name of the enum that TEXT stands for

	// Char marks PostgreSQL's type bpchar. Width is its length, or 0 if it has none.
	Char  bool   `json:"char,omitempty"`
	Width uint32 `json:"width,omitempty"`
}

// ViewUse is a table or view that a StoredView reads, together with the columns that it needs.
type ViewUse struct {
	Namespace string   `json:"namespace"`
	Name      string   `json:"name"`
	Columns   []string `json:"columns,omitempty"`
}

// QualifiedName returns "namespace.name".
func (v *StoredView) QualifiedName() string { return v.Namespace + "." + v.Name }

// String returns "namespace.name".
func (u ViewUse) String() string { return u.Namespace + "." + u.Name }

// NamesCaller reports whether the view's own query may call a function that depends on the caller.
func (v *StoredView) NamesCaller() bool { return callerFunction.MatchString(v.Query) }

var callerFunction = regexp.MustCompile(`(?i)\b(current_user(_id)?|current_role|session_user|jwt)\b|[^\w."']user\b`)

func (v *StoredView) uses(name string) (use ViewUse, found bool) {
	for _, u := range v.Uses {
		if u.String() == name {
			u.Columns = slices.Concat(use.Columns, u.Columns)
			use, found = u, true
		}
	}
	return use, found
}

func (v *StoredView) noun() string {
	if v.table != nil {
		return v.table.Noun()
	}
	return "view"
}

// ColumnNames returns the names of the view's columns, in order.
func (v *StoredView) ColumnNames() []string {
	names := make([]string, len(v.Columns))
	for i, c := range v.Columns {
		names[i] = c.Name
	}
	return names
}

// StoredView returns a view by name, or nil if there is none.
func (c *Catalog) StoredView(namespace, name string) *StoredView {
	v, _ := c.views.Get(nameKey(namespace, name))
	return v
}

// StoredViews returns all views, sorted by qualified name.
func (c *Catalog) StoredViews() []*StoredView { return c.views.Values() }

// CreateView returns the mutations of CREATE VIEW. With replace, they replace an existing view of
// the same name. now is in microseconds.
func (c *Catalog) CreateView(def *StoredView, replace bool, now int64) ([]mutation.Mutation, error) {
	v := *def
	v.Created = now
	op := mutation.Insert
	if c.StoredView(v.Namespace, v.Name) != nil {
		if !replace {
			return nil, problem.New(problem.DuplicateTable, "view %s already exists", v.QualifiedName()).WithHint("write CREATE OR REPLACE VIEW")
		}
		op = mutation.Upsert
	}
	if err := c.checkView(&v); err != nil {
		return nil, err
	}
	definition, err := json.Marshal(&v)
	if err != nil {
		return nil, fmt.Errorf("encode definition of %s: %w", v.QualifiedName(), err)
	}
	m, err := c.TableByID(SystemViews).RowMutation(op, []expr.Value{
		expr.TextOf(v.Namespace), expr.TextOf(v.Name), expr.TextOf(v.Query), expr.JSONOf(string(definition)), expr.TextOf(v.Owner),
		expr.IntOf(expr.TimestampTZ, now),
	})
	if err != nil {
		return nil, err
	}
	return []mutation.Mutation{m}, nil
}

// DropView returns the mutations of DROP VIEW. With cascade, they also drop the views that depend
// on v.
func (c *Catalog) DropView(v *StoredView, cascade bool) ([]mutation.Mutation, error) {
	all, err := c.dropDependents(v.QualifiedName(), cascade)
	if err != nil {
		return nil, err
	}
	ms, err := c.dropViews([]*StoredView{v})
	return append(all, ms...), err
}

// dropDependents returns the mutations that drop the views that depend on the named object, each
// before its own dependencies. Without cascade, it is an error if there are any.
func (c *Catalog) dropDependents(name string, cascade bool) ([]mutation.Mutation, error) {
	if !cascade {
		return nil, c.checkUnused(name)
	}
	return c.dropViews(c.dependentViews(name, nil))
}

func (c *Catalog) dropViews(views []*StoredView) ([]mutation.Mutation, error) {
	d := removals{catalog: c}
	for _, v := range views {
		if v.table != nil {
			ms, err := c.dropTableRows(v.table)
			d.all, d.err = append(d.all, ms...), cmp.Or(d.err, err)
			continue
		}
		d.rightsOn(v.Object())
		d.remove(SystemViews, expr.TextOf(v.Namespace), expr.TextOf(v.Name))
	}
	return d.all, d.err
}

// DerivedFrom returns the materialized views and queues that read t directly or indirectly, each
// after those that it reads.
func (c *Catalog) DerivedFrom(t *Table) (all []*Table) {
	for _, v := range slices.Backward(c.dependentViews(t.QualifiedName(), nil)) {
		if v.table != nil {
			all = append(all, v.table)
		}
	}
	return all
}

// dependentViews appends to seen the views that depend on name directly or indirectly, each before
// its own dependencies.
func (c *Catalog) dependentViews(name string, seen []*StoredView) []*StoredView {
	for _, v := range c.dependents() {
		if _, uses := v.uses(name); uses && !slices.Contains(seen, v) {
			seen = c.dependentViews(v.QualifiedName(), seen)
			seen = append(seen, v)
		}
	}
	return seen
}

// checkUnused returns an error if a view depends on the named table or view, which is about to be
// dropped.
func (c *Catalog) checkUnused(name string) error {
	for _, v := range c.dependents() {
		if _, uses := v.uses(name); uses {
			return problem.New(problem.DependentObjects, "%s %s uses %s", v.noun(), v.QualifiedName(), name).WithHint("drop the %s first, or use CASCADE", v.noun())
		}
	}
	return nil
}

// checkViewColumns returns an error if a view uses a column of the named table or view that is not
// in columns.
func (c *Catalog) checkViewColumns(name string, columns []string) error {
	for _, v := range c.dependents() {
		use, _ := v.uses(name)
		for _, need := range use.Columns {
			if !slices.Contains(columns, need) {
				return problem.New(problem.DependentObjects, "%s %s uses column %q of %s", v.noun(), v.QualifiedName(), need, name).
					WithHint("drop the %s first", v.noun())
			}
		}
	}
	return nil
}

// checkView verifies that v may be added to the catalog, or may replace the view of the same name.
func (c *Catalog) checkView(v *StoredView) error {
	name := v.QualifiedName()
	if err := c.CheckNamespace(v.Namespace); err != nil {
		return err
	}
	if v.Namespace == SystemNamespace {
		return problem.New(problem.Forbidden, "the schema %q belongs to the server", SystemNamespace)
	}
	if err := cmp.Or(checkName("view", v.Name), c.checkNoSequence(v.Namespace, v.Name)); err != nil {
		return err
	}
	if t := c.tables.named(v.Namespace, v.Name); t != nil {
		return problem.New(problem.DuplicateTable, "%s is a %s", name, t.Noun())
	}
	for _, u := range v.Uses {
		if err := c.checkUse(v, u); err != nil {
			return err
		}
	}
	return c.checkViewColumns(name, v.ColumnNames())
}

// checkUse verifies that a dependency of v exists and does not itself depend on v.
func (c *Catalog) checkUse(v *StoredView, u ViewUse) error {
	below := c.StoredView(u.Namespace, u.Name)
	isUsed := func(o *StoredView) bool { return o.QualifiedName() == u.String() }
	if isUsed(v) || slices.ContainsFunc(c.dependentViews(v.QualifiedName(), nil), isUsed) {
		return problem.New(problem.InvalidDefinition, "view %s would read from itself through %s", v.QualifiedName(), u)
	}
	var has []string
	switch t := c.tables.named(u.Namespace, u.Name); {
	case below != nil:
		has = below.ColumnNames()
	case t != nil:
		has = t.Schema().ColumnNames()
	default:
		return concurrentChange("%s, which view %s uses, was dropped at the same time", u, v.QualifiedName())
	}
	for _, need := range u.Columns {
		if !slices.Contains(has, need) {
			return concurrentChange("column %q of %s, which view %s uses, was dropped at the same time", need, u, v.QualifiedName())
		}
	}
	return nil
}

// applyView stores the view defined in raw, or drops the view with the given key if raw is nil.
func (c *Catalog) applyView(key, raw []byte) error {
	values, err := row.DecodeKey(c.TableByID(SystemViews).Schema(), key)
	if err != nil {
		return err
	}
	name := values[0].Str() + "." + values[1].Str()
	if raw == nil {
		c.views.Delete(nameKey(values[0].Str(), values[1].Str()))
		if err := c.checkNoGrants(rights.Object{Schema: values[0].Str(), View: values[1].Str()}); err != nil {
			return err
		}
		return c.checkUnused(name)
	}
	v, err := decodeView(c.TableByID(SystemViews), raw)
	if err != nil || v.QualifiedName() != name {
		return problem.New(problem.InvalidDefinition, "a definition that does not decode").Because(err)
	}
	if err := c.checkView(v); err != nil {
		return err
	}
	c.views.Set(nameKey(v.Namespace, v.Name), v)
	return nil
}

// decodeView reads a row of system.views.
func decodeView(system *Table, raw []byte) (*StoredView, error) {
	r, err := system.DecodeRow(raw)
	if err != nil {
		return nil, err
	}
	definition := r.Column(3)
	if definition.Kind() != expr.JSON {
		return nil, fmt.Errorf("row of system.views without definition: %w", row.ErrDamaged)
	}
	v := new(StoredView)
	if err := json.Unmarshal([]byte(definition.Str()), v); err != nil {
		return nil, fmt.Errorf("definition in system.views: %w", err)
	}
	return v, nil
}
