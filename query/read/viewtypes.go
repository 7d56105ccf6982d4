package read

import (
	"context"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/read/references"
)

// TypeChange is a column of a table or view that is about to get a type with another meaning.
type TypeChange struct {
	Namespace, Name, Column string
	From, To                datum.Type // without To, no view or policy may use the column
}

// ViewTypeChange returns the change between two definitions of a column of v.
func ViewTypeChange(v *catalog.StoredView, column string, from, to catalog.ViewColumn) TypeChange {
	typeOf := func(c catalog.ViewColumn) datum.Type {
		t, err := datum.ParseType(strings.Replace(c.Type, "HUGEINT", "DECIMAL(38,0)", 1))
		switch {
		case err != nil || c.Enum != "":
			return datum.Type{}
		case strings.TrimRight(c.Type, "[]") == "NUMERIC":
			return t.AsColumn()
		}
		return t
	}
	return TypeChange{Namespace: v.Namespace, Name: v.Name, Column: column, From: typeOf(from), To: typeOf(to)}
}

// isNumeric reports whether both types are numbers that compare and add up alike.
func (t TypeChange) isNumeric() bool {
	digits := func(t datum.Type) (whole, all int) {
		switch {
		case t.Kind == datum.Decimal:
			return int(t.Precision - t.Scale), int(t.Precision)
		case t.Kind.IsInteger():
			return t.Kind.Digits(), t.Kind.Digits()
		}
		return 0, 0
	}
	// Next to a DECIMAL with more whole digits than NUMERIC, other operands lose digits of their fraction.
	const doubleDigits, numericDigits = 15, 20
	wholeBefore, before := digits(t.From)
	wholeAfter, after := digits(t.To)
	return before > 0 && (t.To.Kind == datum.Double && before <= doubleDigits || after > 0 && wholeAfter <= max(wholeBefore, numericDigits))
}

// AffectsCondition reports whether a change may alter the meaning of a condition on the column's table.
func (e *Engine) AffectsCondition(ctx context.Context, t TypeChange, condition string) bool {
	column := references.Retyped{Column: t.Column, In: func(*references.Table) bool { return true }, Numeric: t.isNumeric()}
	affected, err := column.Affects(ctx, e.current.Load().db, "SELECT 1 WHERE "+condition)
	return affected || err != nil || t.To.Kind == datum.Null
}

// FollowTypes returns the views that read the changed columns, directly or indirectly, with the types
// that their own columns will have. It fails if a change may alter the meaning of one of them.
func (e *Engine) FollowTypes(ctx context.Context, c *call.Call, cat *catalog.Catalog, changes []TypeChange) ([]*catalog.StoredView, error) {
	root := *c // the caller need not have access to the views
	root.Caller, root.Params = identity.Root, nil
	f := &typeFollower{engine: e, call: &root, changes: slices.Clone(changes), views: map[string]*catalog.StoredView{}}
	for i := 0; i < len(f.changes); i++ {
		t := f.changes[i]
		err := e.eachViewOf(ctx, cat, t.Namespace, t.Name, func(p *planner, use catalog.ViewUse) error { return f.follow(ctx, p, use, t) })
		if err != nil {
			return nil, err
		}
	}
	return slices.SortedFunc(maps.Values(f.views), func(a, b *catalog.StoredView) int {
		return strings.Compare(a.QualifiedName(), b.QualifiedName())
	}), nil
}

// typeFollower holds the state of FollowTypes.
type typeFollower struct {
	engine  *Engine
	call    *call.Call
	changes []TypeChange                   // grows by the columns of views
	views   map[string]*catalog.StoredView // by qualified name
}

// follow applies one change to the view of p.
func (f *typeFollower) follow(ctx context.Context, p *planner, use catalog.ViewUse, t TypeChange) error {
	v := p.within
	refusal := v.Prevents("depends on the type of column %q of %s.%s", t.Column, t.Namespace, t.Name).
		WithHint("drop the view first, and create it again after the change")
	switch materialized := p.catalog.StoredView(v.Namespace, v.Name) == nil; {
	case p.unrecordedRead(t.Namespace, t.Name, []string{t.Column}, nil) != "":
		return refusal
	case !slices.Contains(use.Columns, t.Column):
		return nil
	case materialized || t.To.Kind == datum.Null || len(p.AsOf)+len(p.Changes) > 0:
		return refusal
	}
	in := func(r *references.Table) bool { return p.isNamed(r, t.Namespace, t.Name) }
	affected, err := references.Retyped{Column: t.Column, In: in, Numeric: t.isNumeric()}.Affects(ctx, p.db, queryOf(v))
	if err == nil && !affected {
		err = f.retype(ctx, p)
	}
	if affected || problem.Is(err, problem.TypeMismatch) || problem.Is(err, problem.UnknownFunction) {
		return refusal
	}
	return inView(err, v)
}

// retype records the types that the columns of the view of p have after the changes so far.
func (f *typeFollower) retype(ctx context.Context, p *planner) error {
	before, err := f.columns(ctx, *p, nil)
	if err != nil {
		return err
	}
	after, err := f.columns(ctx, *p, f.changes)
	if err != nil {
		return err
	}
	v := *p.within
	v.Columns, f.views[v.QualifiedName()] = slices.Clone(v.Columns), &v
	for i := range v.Columns {
		c := &v.Columns[i]
		at := slices.IndexFunc(before, func(o catalog.ViewColumn) bool { return o.Source == c.Source })
		if at < 0 {
			at = i
		}
		if at >= len(before) || before[at].Type == after[at].Type && before[at].Enum == after[at].Enum {
			continue
		}
		c.Type, c.Enum, c.Char, c.Width, c.Aliased = after[at].Type, after[at].Enum, false, 0, nil
		t := ViewTypeChange(&v, c.Name, before[at], after[at])
		if !slices.ContainsFunc(f.changes, func(o TypeChange) bool {
			return o.Namespace == t.Namespace && o.Name == t.Name && o.Column == t.Column && o.To.Equal(t.To)
		}) {
			f.changes = append(f.changes, t)
		}
	}
	return nil
}

// columns returns the columns that the query of p would have after changes.
func (f *typeFollower) columns(ctx context.Context, p planner, changes []TypeChange) ([]catalog.ViewColumn, error) {
	shape, err := references.Of(ctx, p.db, queryOf(p.within)) // rewrite modifies it
	if err != nil {
		return nil, err
	}
	p.Shape, p.caller, p.assumed = shape, f.call.Caller, changes
	p.plan = &Plan{Text: p.Text, catalog: p.catalog.Version(), reader: p.reader, planner: &p, literals: p.Literals, clock: p.Clock}
	if err := p.rewrite(ctx); err != nil {
		return nil, err
	}
	return f.engine.Columns(ctx, f.call, p.plan)
}

// assumedTypes returns the clause of a * that gives the columns of a table or view the types in
// p.assumed, or "". It leaves out the excluded columns.
func (p *planner) assumedTypes(namespace, name string, excluded []string) string {
	casts := map[string]string{}
	for _, t := range p.assumed {
		if t.Namespace == namespace && t.Name == name && t.To.Kind != datum.Null && !slices.Contains(excluded, t.Column) {
			casts[t.Column] = "CAST(NULL AS " + t.To.Plain().String() + ") AS " + sqlquote.Ident(t.Column)
		}
	}
	if len(casts) == 0 {
		return ""
	}
	return " REPLACE (" + strings.Join(slices.Sorted(maps.Values(casts)), ", ") + ")"
}
