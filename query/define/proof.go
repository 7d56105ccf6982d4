package define

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/query/describe"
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
		if !checked || t.ID != p.table || p.transaction() == nil && !p.enforces(t, g) {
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
	_, err := p.propose(ctx, write.Once{}, log.ProposeOptions{}, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
		if t = c.TableByID(p.table); t == nil {
			return nil, problem.New(problem.UnknownTable, "the table was dropped while it was being altered")
		}
		if x := p.transaction(); x != nil {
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
	_, _ = p.propose(ctx, write.Once{}, log.ProposeOptions{FreesSpace: true}, func(c *catalog.Catalog) ([]mutation.Mutation, error) {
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
	if c.NotNull != "" {
		return problem.New(problem.NotNull, "column %q of %s holds NULL in rows that exist", c.NotNull, t.QualifiedName()).
			On(rejection.ColumnObject(t, c.NotNull)).WithReason(problem.ExistingNull)
	}
	return problem.New(problem.CheckViolation, "rows that exist break constraint %q of %s", c.Name, t.QualifiedName()).
		On(rejection.ConstraintObject(t, c.Name)).WithReason(problem.ExistingFailure).
		WithHint("find them with WHERE NOT %s, or add the constraint NOT VALID", describe.Condition(c))
}
