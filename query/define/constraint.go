package define

import (
	"context"
	"errors"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/describe"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/result"
	"kalamlog.dev/kalam/query/write"
)

// constraint makes a definition's constraint of a CHECK. If it has no name it gets the one that
// PostgreSQL would give it.
func (s *statement) constraint(t *materializer.Table, schema *materializer.Schema, c parse.Check) (materializer.Constraint, error) {
	k := materializer.Constraint{Name: c.Name}
	program, err := expr.Compile(c.Expr, schema.Fields())
	if err == nil {
		err = program.Misread()
	}
	if err != nil {
		return k, call.At(s.Locate(parse.ExplainSelectOnly(expr.InCheck, s.Text, err)), c.Position)
	}
	if program.Type().Kind != expr.Bool {
		return k, problem.New(problem.TypeMismatch, "a CHECK is a condition, not %s", program.Type()).At(c.Position)
	}
	k.Expr = expr.Encode(program.ToStore(c.Expr))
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

// prove looks whether the rows that were there before a constraint fulfil it. If so that is noted,
// else the constraint is dropped.
func (s *statement) prove(ctx context.Context, table parse.TableName, name string) (log.Position, error) {
	t, err := s.Table(s.Materializer.Catalog(), table, identity.Own)
	if err != nil {
		return log.Position{}, err
	}
	place := slices.IndexFunc(t.Checks, func(c materializer.Constraint) bool { return c.Name == name })
	if place < 0 {
		return log.Position{}, problem.New(problem.UnknownConstraint, "constraint %q of %s does not exist any more", name, t.QualifiedName())
	}
	c := t.Checks[place]
	var broken bool
	failed := s.mayProve(t, c)
	if failed == nil {
		broken, failed = s.breaks(ctx, t, c)
	}
	// the idempotency key is for the change that added the constraint
	at, err := s.propose(ctx, write.Once{}, log.ProposeOptions{}, func(catalog *materializer.Catalog) ([]materializer.Mutation, error) {
		t, err := catalog.Table(t.Namespace, t.Name)
		if err != nil {
			return nil, err
		}
		a := t.Alter()
		now, err := a.FindCheck(name)
		if err != nil {
			return nil, err
		}
		now.Unproven = false
		if failed != nil || broken {
			err = a.DropCheck(name)
		}
		if err != nil {
			return nil, err
		}
		return catalog.ReplaceTable(a.Table(), s.Now)
	})
	switch {
	case failed != nil:
		return at, failed
	case broken && c.NotNull != "":
		return at, problem.New(problem.NotNull, "column %q of %s holds NULL in rows that exist", c.NotNull, t.QualifiedName())
	case broken:
		return at, problem.New(problem.CheckViolation, "rows that exist break constraint %q of %s", name, t.QualifiedName()).
			WithHint("find them with WHERE NOT %s, or add the constraint NOT VALID", describe.Condition(c))
	}
	return at, err
}

// mayProve returns an error if the result would tell the caller about rows that it may not see: those
// of other users in a user table, of which it is the owner. That some column is NULL may be told.
func (s *statement) mayProve(t *materializer.Table, c materializer.Constraint) error {
	if c.NotNull != "" || s.Materializer.Catalog().ShowsAllRows(s.Caller, t) {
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
func (s *statement) breaks(ctx context.Context, t *materializer.Table, c materializer.Constraint) (bool, error) {
	all := *s.Call
	all.Caller = identity.Root
	st := call.Statement{Call: &all, Text: s.Text}
	text, program, err := proof(t, c)
	if err != nil {
		return false, err
	}
	check := result.Rows(func(values []expr.Value) error {
		v, err := program.Eval(expr.Values(values))
		if err == nil && v.Kind() == expr.Bool && !v.Bool() {
			return errBroken
		}
		return err
	})
	for {
		plan, err := s.Reads.Plan(ctx, &all, s.Materializer.Catalog(), parse.Select{Text: text})
		if err != nil {
			return false, err
		}
		if err = s.Reads.Run(ctx, st, plan, nil, check); errors.Is(err, errBroken) {
			return true, nil
		} else if !errors.Is(err, duck.ErrCatalogChanged) {
			return false, err
		}
	}
}

// proof returns the query for the columns of a constraint, and its condition for rows of that query.
func proof(t *materializer.Table, c materializer.Constraint) (string, *expr.Program, error) {
	n, err := c.Node()
	if err != nil {
		return "", nil, err
	}
	var fields []expr.Field
	var list []string
	names := c.Columns(t.Schema())
	for _, f := range t.Schema().Fields() {
		if slices.Contains(names, f.Name) {
			fields, list = append(fields, f), append(list, duck.Ident(f.Name))
		}
	}
	text := "SELECT " + strings.Join(append(list, "true"), ", ") + " FROM " + duck.Ident(t.Namespace) + "." + duck.Ident(t.Name)
	if c.NotNull != "" {
		text += " WHERE " + duck.Ident(c.NotNull) + " IS NULL"
	}
	program, err := expr.CompileStored(n, fields)
	return text, program, err
}
