package bind

import (
	"cmp"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
)

// Policy has the options for a parse.PolicyQuery, which differs from other standing queries in two ways.
//
// Its names keep the meaning that stored policies rely on: qualifiers are case-sensitive, and a name
// never refers to an alias or a system column.
//
// Its expressions are not compiled. A claim becomes a literal that adapts to its context, so their
// types and errors depend on the caller. The plan therefore cannot be given to package exec.
type Policy struct {
	// Renamed takes an unknown qualifier for a former name of the policy's table.
	Renamed bool
}

// Source is a table in a policy.
type Source struct {
	*plan.Scan
	Written *parse.Relation
}

// Name is an occurrence of a column in a policy.
type Name struct {
	// Column is not among those of Source if the table lacks it. Compiling reports that.
	Column    plan.Column
	Name      string
	Source    *Source
	Passed    []*Source // the other tables in which the name was searched for
	Position  int
	Qualified bool
	Former    bool // see Policy.Renamed
}

// policyTable binds a table in a policy.
func (b *binder) policyTable(f *parse.Relation) relation {
	t, err := b.Catalog.Table(cmp.Or(f.Table.Namespace, b.Namespace), f.Table.Name)
	if p := problem.As(err); p != nil {
		err = p.At(f.Table.Position)
	}
	check(err)
	r := b.table(t, nil)
	source := &Source{Scan: b.Scans[len(b.Scans)-1], Written: f}
	b.Sources = append(b.Sources, source)
	for i := range r.columns {
		r.columns[i].source = source
	}
	return r
}

// policyColumn resolves n if it is a name or a subquery.
func (b *block) policyColumn(n expr.Node) expr.Node {
	c, ok := n.(expr.Column)
	if !ok {
		return n
	}
	if i, ok := parse.TermOf(c); ok {
		return b.term(i)
	}
	name := b.policyName(parse.PolicyName(c))
	if place, ok := name.Source.Table.Schema().Column(name.Name); ok {
		name.Column, name.Name = name.Source.Columns[place], name.Source.Name(place)
	} else {
		name.Column = b.newColumn(datum.Type{})
		b.inputs = b.inputs.With(name.Column)
	}
	b.Names = append(b.Names, name)
	return plan.Ref(name.Column)
}

// policyName finds the innermost table that a name can belong to.
func (b *block) policyName(path []string, position int) Name {
	var sources []*Source
	owns := func(s *Source) bool { return s.owns(path) }
	for s := b.scope; s.parent != nil && !slices.ContainsFunc(sources, owns); s = s.parent {
		for _, c := range s.columns {
			sources = append(sources, c.source)
		}
		sources = slices.Compact(sources)
	}
	name := Name{Name: path[len(path)-1], Position: position, Qualified: len(path) > 1}
	i := slices.IndexFunc(sources, owns)
	switch {
	case i >= 0 && slices.ContainsFunc(sources[i+1:], owns):
		panic(problem.New(problem.UnknownColumn, "column reference %q is ambiguous", strings.Join(path, ".")).WithState("42702").At(position))
	case i >= 0:
	case len(path) == 1:
		i, sources = 0, sources[:1]
	case len(path) == 2 && b.Policy.Renamed:
		i, name.Former = len(sources)-1, true
	default:
		panic(problem.New(problem.UnknownTable, "table %q is not part of this condition", strings.Join(path[:len(path)-1], ".")).At(position))
	}
	name.Source, name.Passed = sources[i], slices.Concat(sources[:i], sources[i+1:])
	return name
}

func (s *Source) owns(path []string) bool {
	if len(path) == 1 {
		_, ok := s.Table.Schema().Column(path[0])
		return ok
	}
	return path[len(path)-2] == s.Written.Alias && (len(path) == 2 || path[0] == s.Written.Table.Namespace)
}

// uncompiled returns a bound expression of a policy. Its program yields NULL.
func (b *binder) uncompiled(n expr.Node) (*plan.Scalar, error) {
	p, err := expr.Compile(expr.Literal{}, nil)
	s := &plan.Scalar{Program: p, Node: n}
	expr.Rewrite(n, func(n expr.Node) expr.Node {
		if c, ok := plan.ColumnOf(n); ok {
			b.addRead(s, c)
		}
		return n
	})
	return s, err
}
