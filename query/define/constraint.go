package define

import (
	"context"
	"errors"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
)

// constraint makes a definition's constraint of a CHECK. If it has no name it gets the one that
// PostgreSQL would give it.
func (s *statement) constraint(t *catalog.Table, schema *row.Schema, c parse.Check) (catalog.Constraint, error) {
	k := catalog.Constraint{Name: c.Name, Source: s.source(c.Source)}
	program, err := expr.Compile(c.Expr, schema.Fields())
	if err == nil {
		err = program.Misread()
	}
	if err != nil {
		return k, call.At(s.Locate(parse.ExplainSelectOnly(expr.InCheck, s.Text, err)), c.Position)
	}
	if program.Type().Kind != datum.Bool {
		return k, problem.New(problem.TypeMismatch, "a CHECK is a condition, not %s", program.Type()).At(c.Position)
	}
	k.Expr = expr.Encode(program.ToStore(c.Expr))
	if err := s.adaptCasts(schema.Fields(), &k.Expr); err != nil {
		return k, err
	}
	if k.Name != "" {
		return k, nil
	}
	k.Name = t.Name
	if columns := program.Columns(); c.Column != "" {
		k.Name += "_" + c.Column
	} else if len(columns) == 1 {
		k.Name += "_" + schema.Columns[columns[0]].Name
	}
	k.Name += "_check"
	return k, nil
}

// mayProve returns an error if the result would tell the caller about rows that it may not see: those
// of other users in a user table, of which it is the owner. That some column is NULL may be told.
func (s *statement) mayProve(t *catalog.Table, c catalog.Constraint) error {
	if c.NotNull != "" || authorize.For(s.Catalog(s.Materializer), s.Caller).ShowsAllRows(t) {
		return nil
	}
	return problem.New(problem.Forbidden, "%s holds the rows of other users too: only administrators may check those that exist", t.QualifiedName()).
		WithHint("add the constraint NOT VALID: it then holds for new rows")
}

// errBroken ends the query of breaks at the first row that breaks the constraint.
var errBroken = errors.New("a row breaks the constraint")

// breaks reports whether a row of t breaks a constraint, also one that the caller may not see. The
// condition is evaluated as it is for new rows: DuckDB would turn n * 2 > 0 into n > 0, which does not
// fail where the product overflows.
func (s *statement) breaks(ctx context.Context, t *catalog.Table, c catalog.Constraint) (bool, error) {
	all := *s.Call
	all.Caller = identity.Root
	all.Caller.Login.Temporary = s.Caller.Login.Temporary
	st := call.Statement{Call: &all, Text: s.Text}
	text, program, err := proofQuery(t, c)
	if err != nil {
		return false, err
	}
	check := result.Rows(func(values []datum.Value) error {
		v, err := program.Eval(datum.Values(values))
		if err == nil && v.Kind() == datum.Bool && !v.Bool() {
			return errBroken
		}
		return err
	})
	for {
		plan, err := s.Reads.Plan(ctx, &all, s.Catalog(s.Materializer), parse.Select{Text: text})
		if err != nil {
			return false, err
		}
		if err = s.Reads.Run(ctx, st, plan, s.transaction().Changes(), check); errors.Is(err, errBroken) {
			return true, nil
		} else if !errors.Is(err, duck.ErrCatalogChanged) {
			return false, err
		}
	}
}

// proofQuery returns the query for the columns of a constraint, and its condition for rows of that query.
func proofQuery(t *catalog.Table, c catalog.Constraint) (string, *expr.Program, error) {
	n, err := c.Node()
	if err != nil {
		return "", nil, err
	}
	var fields []datum.Field
	var list []string
	names := c.Columns(t.Schema())
	for _, f := range t.Schema().Fields() {
		if slices.Contains(names, f.Name) {
			fields, list = append(fields, f), append(list, sqlquote.Ident(f.Name))
		}
	}
	text := "SELECT " + strings.Join(append(list, "true"), ", ") + " FROM " + sqlquote.Ident(t.Namespace) + "." + sqlquote.Ident(t.Name)
	if c.NotNull != "" {
		text += " WHERE " + sqlquote.Ident(c.NotNull) + " IS NULL"
	}
	program, err := expr.CompileStored(n, fields)
	return text, program, err
}
