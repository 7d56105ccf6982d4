package define

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/describe"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/write"
)

// An ALTER TABLE that adds constraints must fail as a whole if an existing row breaks one of them.
// So it first adds only a guard for each: the same condition, expressed over the unaltered table.
// The guards refuse new rows while the existing ones are checked. Then one change of the catalog
// replaces the guards by all actions of the statement. After a failure the statement removes its
// guards; after a crash the sweeper does. A transaction locks the table instead.

// errUnproven says that an alteration has constraints whose existing rows are still to be checked.
var errUnproven = errors.New("the existing rows have not been checked")

// unguardTimeout bounds the removal of guards after a statement has failed or was cancelled.
const unguardTimeout = 10 * time.Second

// guarded is a constraint of the altered table, and its condition over the unaltered one.
type guarded struct {
	catalog.Constraint
	unaltered []byte
}

// proofs is the state of checking the existing rows for one ALTER TABLE.
type proofs struct {
	*statement
	id     string // of the statement in its guards; empty until it adds some
	table  log.TableID
	wanted []guarded
	proven bool // no existing row breaks a condition in wanted

	keys      []*catalog.Key // for buildKeys
	lastIndex uint32         // of the table when keys got their IDs
}

// owns reports whether the statement has added a guard.
func (p *proofs) owns(g *catalog.Guard) bool {
	return g.Node == p.Log.Node() && g.Statement == p.id
}

// settle marks the named constraints of an alteration of t as proven. It returns errUnproven if the
// existing rows have not been checked yet.
func (p *proofs) settle(t *catalog.Table, a *ddl.Alteration, names []string) error {
	var all []guarded
	for _, name := range names {
		c, err := a.FindCheck(name)
		if err != nil { // a later action has dropped it
			continue
		}
		unaltered, err := a.Unaltered(*c)
		if err != nil {
			return err
		}
		if err := p.mayProve(t, *c); err != nil {
			return err
		}
		all, c.Unproven = append(all, guarded{*c, unaltered}), false
	}
	if len(all) > 0 && !p.proven {
		p.table, p.wanted = t.ID, all
		return errUnproven
	}
	for _, g := range all {
		checked := slices.ContainsFunc(p.wanted, func(w guarded) bool { return bytes.Equal(w.unaltered, g.unaltered) })
		if !checked || t.ID != p.table || p.Transaction() == nil && !p.enforces(t, g) {
			return errAltered(t)
		}
	}
	return nil
}

// enforces reports whether a constraint of t or a guard of the statement has the condition of g.
func (p *proofs) enforces(t *catalog.Table, g guarded) bool {
	return slices.ContainsFunc(t.Checks, func(k catalog.Constraint) bool {
		return bytes.Equal(k.Expr, g.unaltered) && (k.Guard == nil || p.owns(k.Guard))
	})
}

// prove adds the guards, and returns an error if an existing row breaks one of them.
func (p *proofs) prove(ctx context.Context) error {
	var t *catalog.Table
	_, err := p.Propose(ctx, write.Once{}, log.ProposeOptions{}, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if t = c.TableByID(p.table); t == nil {
			return nil, problem.New(problem.UnknownTable, "the table was dropped while it was being altered")
		}
		if x := p.Transaction(); x != nil {
			return nil, x.Freeze(ctx, c, t)
		}
		return p.guard(c, t)
	})
	if err != nil {
		return err
	}
	for _, w := range p.wanted {
		c := catalog.Constraint{Expr: w.unaltered}
		if bytes.Equal(w.unaltered, w.Expr) {
			c.NotNull = w.NotNull // which is found faster
		}
		broken, err := p.breaks(ctx, t, c)
		if err != nil {
			return err
		}
		if broken {
			return brokenBy(t, w.Constraint)
		}
	}
	err = p.buildKeys(ctx, t)
	p.proven = err == nil
	return err
}

// guard returns the mutations that give t the guards that it lacks.
func (p *proofs) guard(c *catalog.Catalog, t *catalog.Table) ([]mutation.Mutation, error) {
	a := ddl.Alter(t)
	if err := p.guardKeys(t, a); err != nil {
		return nil, err
	}
	for i, w := range p.wanted {
		if p.enforces(a.Table(), w) {
			continue
		}
		guard := &catalog.Guard{Node: p.Log.Node(), Statement: p.id, Name: w.Name, NotNull: w.NotNull}
		if err := a.AddCheck(catalog.Constraint{Name: p.id + strconv.Itoa(i), Expr: w.unaltered, Unproven: true, Guard: guard}); err != nil {
			return nil, err
		}
	}
	return ddl.Edit(c).ReplaceTable(a.Table(), p.Now).Result()
}

// unguard removes the guards of a statement that has failed, also if ctx has ended. If that fails
// too, the sweeper removes them.
func (p *proofs) unguard(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), unguardTimeout)
	defer cancel()
	_ = p.CleanUp(ctx, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		t := c.TableByID(p.table)
		if t == nil {
			return nil, nil
		}
		return dropGuards(c, t, p.owns, p.Now)
	})
}

// dropGuards returns the mutations that remove unwanted guards of t, none if it has none.
func dropGuards(c *catalog.Catalog, t *catalog.Table, unwanted func(*catalog.Guard) bool, now int64) ([]mutation.Mutation, error) {
	a := ddl.Alter(t)
	if !a.DropGuards(unwanted) {
		return nil, nil
	}
	return ddl.Edit(c).ReplaceTable(a.Table(), now).Result()
}

// brokenBy returns the error for existing rows that break a constraint.
func brokenBy(t *catalog.Table, c catalog.Constraint) error {
	if c.Name == emptyCheck {
		return errNotEmpty(t)
	}
	if d := c.Domain; d != nil && d.Name == "" {
		return problem.New(problem.NotNull, "a column of table %q contains null values, which domain %s does not allow", t.Name, d.Domain)
	} else if d != nil {
		return problem.New(problem.CheckViolation, "a column of table %q contains values that violate constraint %q of domain %s", t.Name, d.Name, d.Domain)
	}
	if c.NotNull != "" {
		return problem.New(problem.NotNull, "column %q of %s holds NULL in rows that exist", c.NotNull, t.QualifiedName()).
			On(rejection.ColumnObject(t, c.NotNull)).WithReason(problem.ExistingNull)
	}
	return problem.New(problem.CheckViolation, "rows that exist break constraint %q of %s", c.Name, t.QualifiedName()).
		On(rejection.ConstraintObject(t, c.Name)).WithReason(problem.ExistingFailure).
		WithHint("find them with WHERE NOT %s, or add the constraint NOT VALID", describe.Condition(c))
}

// constraint makes a definition's constraint of a CHECK. If it has no name it gets the one that
// PostgreSQL would give it.
func (s *statement) constraint(t *catalog.Table, schema *row.Schema, c parse.Check) (catalog.Constraint, error) {
	k := catalog.Constraint{Name: c.Name, Source: s.source(c.Source)}
	program, err := expr.Compile(expr.Extend(c.Expr), schema.Fields())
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
		k.Name += "_" + catalog.UnescapedName(c.Column)
	} else if len(columns) == 1 {
		k.Name += "_" + catalog.UnescapedName(schema.Columns[columns[0]].Name)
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
	text, program, err := proofQuery(t, c)
	if err != nil {
		return false, err
	}
	err = s.queryAll(ctx, text, func(values []datum.Value) error {
		v, err := program.Eval(datum.Values(values))
		if err == nil && v.Kind() == datum.Bool && !v.Bool() {
			return errBroken
		}
		return err
	})
	if errors.Is(err, errBroken) {
		return true, nil
	}
	return false, err
}

// queryAll runs a query over the newest rows, including those that the caller may not see. It may visit
// rows twice.
func (s *statement) queryAll(ctx context.Context, text string, visit result.Rows) error {
	all := *s.Call
	all.Caller, all.Isolation = identity.Root, nil
	all.Caller.Login.Temporary = s.Caller.Login.Temporary
	st := call.Statement{Call: &all, Text: s.Text}
	return s.Restarts.Replan(ctx, func() error {
		plan, err := s.engine.Reads.Plan(ctx, &all, s.Catalog(s.Materializer), parse.Select{Text: text})
		if err != nil {
			return err
		}
		return s.engine.Reads.Run(ctx, st, plan, s.Transaction().Changes(), visit)
	})
}

// selectColumns returns a query of t whose rows begin with fields, of which there may be none.
func selectColumns(t *catalog.Table, fields []datum.Field) string {
	var list []string
	for _, f := range fields {
		list = append(list, sqlquote.Ident(f.Name))
	}
	return "SELECT " + strings.Join(append(list, "true"), ", ") + " FROM " + sqlquote.Ident(t.Namespace) + "." + sqlquote.Ident(t.Name)
}

// proofQuery returns the query for the columns of a constraint, and its condition for rows of that query.
func proofQuery(t *catalog.Table, c catalog.Constraint) (string, *expr.Program, error) {
	n, err := c.Node()
	if err != nil {
		return "", nil, err
	}
	names := c.Columns(t.Schema())
	fields := slices.DeleteFunc(t.Schema().Fields(), func(f datum.Field) bool { return !slices.Contains(names, f.Name) })
	text := selectColumns(t, fields)
	if c.NotNull != "" {
		text += " WHERE " + sqlquote.Ident(c.NotNull) + " IS NULL"
	}
	program, err := expr.CompileStored(n, fields)
	return text, program, err
}
