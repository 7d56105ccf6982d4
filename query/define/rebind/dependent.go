package rebind

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/postgres/pgsql"
)

// Kind is the kind of a Dependent. The values appear in messages.
type Kind string

// The kinds of dependents.
const (
	Check     Kind = "constraint"
	Default   Kind = "default value for column"
	Generated Kind = "generated column"
	Index     Kind = "index"
	Key       Kind = "unique index"
	Policy    Kind = "policy"
	View      Kind = "view" // of any kind, or a queue
)

// Dependent is a stored definition that uses columns or functions.
type Dependent struct {
	Kind Kind
	Name string
	// Table is the table to which it belongs. It is nil for a plain view.
	Table *catalog.Table

	// Expressions is set for the parts of a table. Those of an index begin with its condition.
	Expressions []pgsql.Expression
	Policy      *rights.Policy
	View        *catalog.StoredView // has the newest query of a materialized view or queue

	sources []*expr.Source
}

// String describes d in a message.
func (d Dependent) String() string {
	switch d.Kind {
	case View:
		return d.View.Noun() + " " + d.Name
	case Index, Key:
		return "index " + d.Name
	case Generated:
		return "column " + d.Name + " of table " + d.Table.Name
	case Default:
		return fmt.Sprintf("%s %s of table %s", d.Kind, d.Name, d.Table.Name)
	case Check, Policy:
	}
	return fmt.Sprintf("%s %s on table %s", d.Kind, d.Name, d.Table.Name)
}

// Object returns the object whose owner may change d.
func (d Dependent) Object() rights.Object {
	if d.Table != nil {
		return d.Table.Object()
	}
	return d.View.Object()
}

// Calls reports whether d names a function, given the identity of that.
func (d Dependent) Calls(function string) bool {
	inlines := func(stored string) bool {
		_, functions := pgsql.InlinedSource(stored)
		return strings.Contains(functions, function)
	}
	switch {
	case d.Policy != nil:
		return inlines(d.Policy.Using) || inlines(d.Policy.Check)
	case d.Table == nil: // a plain view keeps its calls
		return strings.Contains(d.View.Query, strings.ReplaceAll(strings.TrimSuffix(function, "}"), "'", "''"))
	case d.View != nil:
		return slices.ContainsFunc(d.Table.Derived.Generations(), func(g *catalog.Generation) bool { return inlines(g.Query) })
	}
	return slices.ContainsFunc(d.sources, func(s *expr.Source) bool { return s != nil && slices.Contains(s.Functions, function) })
}

// Inlines reports whether d contains the bodies of the functions that it calls.
func (d Dependent) Inlines() bool {
	return d.Table != nil && !slices.ContainsFunc(d.sources, func(s *expr.Source) bool { return s != nil && s.Called })
}

// IsOutdated reports whether d is a policy that fails until it is translated again.
func (d Dependent) IsOutdated() bool { return d.Policy != nil && policy.IsOutdated(d.Policy) }

// uses reports whether a part of a table depends on the type of one of its columns.
func (d Dependent) uses(column string) bool {
	s := d.Table.Schema()
	return slices.ContainsFunc(d.Expressions, func(e pgsql.Expression) bool {
		return e.Column == column || e.Source.Reads(column) || slices.ContainsFunc(s.PlacesIn(e.Node), func(place int) bool { return s.Columns[place].Name == column })
	})
}

// Refusal returns the error of a change that d cannot follow. It returns a cause that is not a problem as it is.
func (d Dependent) Refusal(cause error) error {
	p := problem.As(cause)
	switch {
	case p == nil:
		return cause
	case d.Kind == Default:
		return problem.New(problem.TypeMismatch, "default for column %q cannot be cast automatically: %s", d.Name, p.Message).
			WithHint("drop the default, or set a new one in the same statement").WithState("42804")
	case d.View != nil:
		return d.View.Prevents("cannot follow the change: %s", p.Message).WithHint(refusalHint, d.View.Noun())
	case d.Policy != nil:
		return problem.New(problem.DependentObjects, "policy %q of %s cannot follow the change: %s", d.Name, d.Table.QualifiedName(), p.Message).WithHint(refusalHint, d.Kind)
	}
	return problem.New(problem.Unsupported, "%s %q cannot follow the change: %s", d.Kind, d.Name, p.Message).WithHint(refusalHint, d.Kind)
}

const refusalHint = "drop the %s first, and create it again after the change"

// All returns the dependents of c. Views come last, because dropping one removes its policies and indexes.
func All(c *catalog.Catalog) (all []Dependent) {
	for _, t := range c.Tables() {
		for _, p := range c.Rights().Policies(t.ID) {
			all = append(all, policyOf(c, p))
		}
		all = append(all, partsOf(t)...)
	}
	for _, v := range slices.Backward(c.Dependents()) {
		all = append(all, viewOf(c, v))
	}
	return all
}

func policyOf(c *catalog.Catalog, p *rights.Policy) Dependent {
	return Dependent{Kind: Policy, Name: p.Name, Table: c.TableByID(p.Table), Policy: p}
}

// viewOf returns the dependent for an element of Catalog.Dependents.
func viewOf(c *catalog.Catalog, v *catalog.StoredView) Dependent {
	if t := v.Table; t != nil {
		v = c.RefreshedQuery(t, t.Derived.Generations()[0])
		v.Table = t
	}
	return Dependent{Kind: View, Name: v.Name, Table: v.Table, View: v}
}

// partsOf returns the checks, indexes, defaults and generated columns of t that have expressions.
func partsOf(t *catalog.Table) (all []Dependent) {
	add := func(kind Kind, name string, e pgsql.Expression) {
		all = append(all, Dependent{Kind: kind, Name: name, Table: t, Expressions: []pgsql.Expression{e}, sources: []*expr.Source{e.Source}})
	}
	node := func(encoded []byte) expr.Node { return t.PartNode(catalog.KeyPart{Expr: encoded}) }
	for _, k := range t.Checks {
		if k.NotNull == "" && k.Guard == nil && k.Domain == nil {
			add(Check, k.Name, pgsql.Expression{Node: node(k.Expr), Source: k.Source})
		}
	}
	for _, k := range t.DeclaredKeys() {
		all = append(all, indexOf(t, Key, k.Name, k))
	}
	for _, ix := range t.Indexes {
		all = append(all, indexOf(t, Index, ix.Name, cmp.Or(ix.Declared, new(catalog.Key))))
	}
	for _, c := range t.Schema().Columns {
		switch g, d := c.Generated, c.Default; {
		case g != nil:
			add(Generated, c.Name, pgsql.Expression{Purpose: pgsql.ForGeneration, Column: c.Name, Node: node(g.Source), Source: g.Inlined})
		case d == nil || d.OfDomain || d.Sequence != "":
		case d.Func != "":
			add(Default, c.Name, pgsql.Expression{Purpose: pgsql.ForDefault, Column: c.Name, Node: d.Call(), Source: d.Source})
		default:
			v, _, _ := datum.DecodeValue(d.Literal) // the server has encoded it
			add(Default, c.Name, pgsql.Expression{Purpose: pgsql.ForDefault, Column: c.Name, Node: expr.Literal{Value: v}, Source: d.Source})
		}
	}
	return slices.DeleteFunc(all, func(d Dependent) bool { return d.Expressions == nil })
}

func indexOf(t *catalog.Table, kind Kind, name string, k *catalog.Key) Dependent {
	d := Dependent{Kind: kind, Name: name, Table: t, sources: k.Sources}
	for i, part := range append([]catalog.KeyPart{{Expr: k.Where}}, k.Parts...) {
		if part.Expr == nil || part.Column != 0 { // a column may have an expression that folds its case
			continue
		}
		e := pgsql.Expression{Purpose: pgsql.ForIndex, Node: t.PartNode(part), Source: k.SourceOf(part.Expr)}
		if i == 0 {
			e.Purpose = pgsql.ForCondition
		}
		d.Expressions = append(d.Expressions, e)
	}
	return d
}
