package rebind

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/builtin"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/postgres/pgcatalog"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/read"
)

// Binder adapts dependents for one statement.
type Binder struct {
	*proposal.Definition
	Reads *read.Engine
	// Derived is nil if the caller gives incremental views and queues their new plans.
	Derived     *derived.Definer
	Translation Translation

	Warnings []string // of the operations so far

	checks    []func() error    // of the translations so far
	qualified []qualifiedPolicy // which FollowColumns has left to Rebind
}

// qualifiedPolicy is a policy with the version of it in whose sources no added column captures a name.
type qualifiedPolicy struct {
	Dependent
	next *rights.Policy
}

// newest returns p, or its version with qualified sources.
func (b *Binder) newest(p Dependent) *rights.Policy {
	if i := slices.IndexFunc(b.qualified, func(q qualifiedPolicy) bool { return q.Policy == p.Policy }); i >= 0 {
		return b.qualified[i].next
	}
	return p.Policy
}

func (b *Binder) warnf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(b.Warnings, text) {
		b.Warnings = append(b.Warnings, text)
	}
}

// Translation returns the context in which the definitions of a call are translated. Afterwards, check
// fails if one of them has a value of the session.
type Translation func(*call.Call) (o pgsql.Options, check func() error)

// planned is a catalog that may not have been proposed yet.
type planned struct{ catalog *catalog.Catalog }

func (p planned) Catalog() *catalog.Catalog { return p.catalog }

// callIn returns the call in which a definition in a namespace is bound to c. It is that of root, because
// the caller need not have access to the dependents. They are used with the privileges of their owners.
func (b *Binder) callIn(c *catalog.Catalog, namespace string) *call.Call {
	in := *b.Call
	in.Caller, in.Params, in.Definitions, in.Translation = identity.Root, nil, planned{c}, call.Translation{}
	in.Isolation, in.Snapshot, in.Frozen = nil, nil, nil
	in.Caller.Login.Temporary = b.Caller.Login.Temporary
	if identity.IsTemporary(namespace) {
		in.Caller.Login.Temporary = namespace
	}
	return &in
}

// options returns the context in which a definition in a namespace is translated for c.
func (b *Binder) options(c *catalog.Catalog, namespace string) pgsql.Options {
	in := b.callIn(c, namespace)
	o, check := b.Translation(in)
	o.Catalog.Temporary = cmp.Or(in.Caller.Login.Temporary, o.Catalog.Temporary)
	o.Declared, o.LiteralStyle = nil, nil
	b.checks = append(b.checks, check)
	return o
}

// checkTranslations returns an error if the new body of a function has put a value of the session into a definition.
func (b *Binder) checkTranslations(change Change) (err error) {
	for i := 0; i < len(b.checks) && change.Function != ""; i++ {
		err = cmp.Or(err, b.checks[i]())
	}
	return err
}

// rebinding returns the translator for d. The new body of a function may read other tables, so it is
// inlined with the privileges of the owner of d.
func (b *Binder) rebinding(before, after *catalog.Catalog, change Change, d Dependent) (pgsql.Rebinding, error) {
	namespace := d.Object().Schema
	r := pgsql.Rebinding{Before: b.options(before, namespace), After: b.options(after, namespace)}
	if change.replacesEnum() {
		r.Label = change.Label.constants
	}
	if change.Function == "" {
		return r, nil
	}
	owner, err := b.Owning(after, d)
	if err == nil {
		r.After.Catalog.Caller = owner.Caller
	}
	return r, err
}

// Owning returns the call of the owner of d.
func (b *Binder) Owning(c *catalog.Catalog, d Dependent) (*call.Call, error) {
	if owner := c.OwnerOf(d.Object()); owner != "" && owner != b.Caller.Name {
		return b.AsOwner(c.Rights(), owner)
	}
	return b.Call, nil
}

// BindParts returns parts of a table with the expressions that they have in next, its new definition.
// The functions are those of after.
func (b *Binder) BindParts(before, after *catalog.Catalog, change Change, parts []Dependent, next *catalog.Table) ([]Dependent, error) {
	var all []Dependent
	for _, d := range parts {
		if d.Kind == Default && !b.convertsDefault(change, d.Expressions[0]) {
			continue
		}
		r, err := b.rebinding(before, after, change, d)
		if err != nil {
			return nil, err
		}
		r.Labels, d.Expressions = relabeling(d.Table, next), slices.Clone(d.Expressions)
		for i, e := range d.Expressions {
			// Without a source, an expression is taken for one in the dialect of the statement. Generated
			// columns seldom record theirs.
			if e.Source == nil && !b.Translated && d.Kind != Generated {
				continue
			}
			if d.Expressions[i], err = r.Expression(d.Table, next, e); err != nil {
				return nil, d.Refusal(err)
			}
		}
		all = append(all, d)
	}
	return all, b.checkTranslations(change)
}

// convertsDefault reports whether a default is bound again. Kalam's dialect converts a constant like the
// rows, and PostgreSQL's with the assignment cast. A function such as now() serves any type.
func (b *Binder) convertsDefault(change Change, e pgsql.Expression) bool {
	_, isConstant := e.Node.(expr.Literal)
	if isConstant || change.Function != "" {
		return b.Translated
	}
	f, isCall := e.Node.(expr.Call)
	return e.Source != nil || b.Translated && (!isCall || f.Name != builtin.ClaimFunction && len(f.Args) > 0)
}

// Editing applies an edit to the newest catalog.
type Editing func(func(*ddl.Editor) error) error

// In returns the Editing that collects all edits in d.
func In(d *ddl.Editor) Editing {
	return func(f func(*ddl.Editor) error) error {
		if err := d.Apply(); err != nil {
			return err
		}
		return cmp.Or(f(d), d.Apply())
	}
}

// SetAside precedes a change. It detaches the views and queues that the change concerns, and closes
// their policies, because the catalog must be valid after each mutation. Rebind must follow.
func (b *Binder) SetAside(ctx context.Context, d *ddl.Editor, change Change) error {
	views := change.Views(d.Catalog)
	policies := policiesOn(d.Catalog, views)
	if change.replacesEnum() {
		policies = append(policies, change.policies(d.Catalog, change.columns())...)
		if err := b.relabelTexts(d, change); err != nil {
			return err
		}
	}
	for _, p := range policies {
		closed := *p.Policy
		for _, condition := range []*string{&closed.Using, &closed.Check} {
			if *condition != "" {
				*condition = "false"
			}
		}
		d.ReplacePolicy(&closed)
	}
	if err := b.Derived.SetAside(ctx, d, views); err != nil || !change.replacesEnum() {
		return err
	}
	emptyViews(d, views)
	return d.Apply()
}

// Rebind adapts the views, queues, policies and triggers of before to a change that has been made.
func (b *Binder) Rebind(ctx context.Context, before *catalog.Catalog, change Change, edit Editing) error {
	r := &rebinder{Binder: b, before: before, change: change, columns: slices.Clone(change.columns()), replaced: map[string]bool{}}
	for _, column := range change.Columns {
		if column.Alike {
			continue
		}
		if err := b.Reads.CheckRecorded(ctx, before, column); err != nil {
			return err
		}
	}
	views := change.Views(before)
	for _, v := range views {
		if err := edit(func(d *ddl.Editor) error { return r.view(ctx, d, viewOf(before, v)) }); err != nil {
			return err
		}
	}
	return edit(func(d *ddl.Editor) error {
		affected := change.policies(before, r.columns)
		for _, p := range affected {
			if err := r.policy(ctx, d, p); err != nil {
				return err
			}
		}
		others := policiesOn(before, views)
		for _, q := range b.qualified {
			others = append(others, q.Dependent)
		}
		for _, p := range others {
			if !slices.ContainsFunc(affected, func(o Dependent) bool { return o.Policy == p.Policy }) {
				storePolicy(d, p, *b.newest(p))
			}
		}
		return cmp.Or(d.Err(), b.checkTranslations(change), r.checkTriggers(ctx, d), r.warnOfRoutines(d.Catalog))
	})
}

// rebinder holds the state of Rebind.
type rebinder struct {
	*Binder
	before   *catalog.Catalog
	change   Change
	columns  []read.TypeChange // grows by the columns of views
	replaced map[string]bool   // the plain views that have another query or other types
}

func (r *rebinder) policy(ctx context.Context, d *ddl.Editor, p Dependent) error {
	t := d.Catalog.TableNamed(p.Table.Namespace, p.Table.Name) // the change may have replaced it
	translator, err := r.rebinding(r.before, d.Catalog, r.change, p)
	if err != nil {
		return err
	}
	if r.change.Label != nil {
		translator.Edit = r.relabeled
	}
	standalone, _ := policy.Standalone(r.before, r.newest(p))
	next := *r.newest(p)
	for i, condition := range []*string{&next.Using, &next.Check} {
		old := []string{standalone.Using, standalone.Check}[i]
		if old == "" {
			continue
		}
		sql := old
		switch {
		case strings.Contains(*condition, policy.Translated):
			sql, err = translator.Policy(t, old)
			names, outdated := policy.OutdatedNames(*condition)
			if outdated && err != nil && r.change.Function != "" {
				err = nil // another of its functions may be replaced next
				continue
			}
			*condition = policy.Translated + sql
			if outdated && r.change.Function == "" {
				*condition = policy.Outdate(*condition, names)
			}
		case r.change.replacesEnum():
			sql = translator.Label.Apply(old, func(sql string, c *catalog.Catalog) bool {
				_, err := policy.Check(c, identity.Root, c.TableByID(p.Table.ID), p.Policy.Schema, sql)
				return err == nil
			})
			if sql != old {
				*condition = sql
			}
		case r.change.Label != nil:
			*condition, err = r.relabeled(*condition)
			sql = ""
		}
		if err == nil && sql != "" {
			err = r.checkCondition(ctx, translator.After.Catalog.Caller, d.Catalog, p, old, sql)
		}
		if err != nil {
			return r.refusal(p, err)
		}
	}
	storePolicy(d, p, next)
	return nil
}

// storePolicy replaces p with next, unless the catalog has the same conditions.
func storePolicy(d *ddl.Editor, p Dependent, next rights.Policy) {
	next.Table = d.Catalog.TableNamed(p.Table.Namespace, p.Table.Name).ID
	same := func(o *rights.Policy) bool {
		return o.Name == next.Name && o.Using == next.Using && o.Check == next.Check
	}
	if !slices.ContainsFunc(d.Catalog.Rights().Policies(next.Table), same) {
		d.ReplacePolicy(&next)
	}
}

// policiesOn returns the policies of the materialized views and queues among views.
func policiesOn(c *catalog.Catalog, views []*catalog.StoredView) (all []Dependent) {
	for _, v := range views {
		if v.Table == nil {
			continue
		}
		for _, p := range c.Rights().Policies(v.Table.ID) {
			all = append(all, policyOf(c, p))
		}
	}
	return all
}

// readable returns d, or else an editor with the same mutations and a private catalog. Only such a catalog can
// serve queries before it is committed.
func (r *rebinder) readable(d *ddl.Editor) (*ddl.Editor, error) {
	if d.Catalog.IsPrivate() {
		return d, nil
	}
	private := ddl.Edit(r.before.Private()).Add(d.Result())
	return private, private.Apply()
}

// checkCondition returns an error if sql, which replaces the condition old of p, is invalid or may select other rows.
func (r *rebinder) checkCondition(ctx context.Context, as identity.Caller, c *catalog.Catalog, p Dependent, old, sql string) error {
	for _, column := range r.columns {
		t := r.before.TableNamed(column.Namespace, column.Name)
		if column.Reinterprets && t != nil && slices.Contains(policy.Reading(r.before, t, column.Column), p.Policy) && r.Reads.AffectsCondition(ctx, column, old) {
			return errReinterpreted(column)
		}
	}
	_, err := policy.Check(c, as, c.TableNamed(p.Table.Namespace, p.Table.Name), p.Policy.Schema, sql)
	if err == nil || sql != old {
		return err
	}
	if _, invalid := policy.Check(r.before, as, p.Table, p.Policy.Schema, old); invalid != nil {
		return nil //nolint:nilerr // only an earlier release accepts the condition, so the change does not break it
	}
	return err
}

func errReinterpreted(c read.TypeChange) error {
	return problem.New(problem.DependentObjects, "it depends on the type of column %q of %s.%s", c.Column, c.Namespace, c.Name)
}

// checkTriggers returns an error if the condition of a trigger no longer binds. It is bound for each use.
func (r *rebinder) checkTriggers(ctx context.Context, d *ddl.Editor) error {
	c := d.Catalog
	for _, column := range r.change.Columns {
		t := c.TableNamed(column.Namespace, column.Name)
		if t == nil || column.Alike {
			continue
		}
		place, _ := t.Schema().Column(column.Column)
		for _, o := range c.Objects().Using(catalog.Use{Table: t.ID, Column: t.Schema().Columns[place].Number()}) {
			err := cmp.Or(r.bindTrigger(ctx, d, t, o), r.warnOfTrigger(c, column, o))
			if p := problem.As(err); p != nil {
				return problem.New(problem.DependentObjects, "%s cannot follow the change: %s", o, p.Message).WithHint(refusalHint, o.Kind)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// warnOfTrigger is like warnOfRoutines for the condition of a trigger that is still valid. Neither refuses the
// change, because a migration for release 0.4 may replace these objects afterward.
func (r *rebinder) warnOfTrigger(after *catalog.Catalog, column read.TypeChange, o *catalog.Object) error {
	g, err := triggerdef.Decode(o)
	if err != nil || g.When == nil || !column.Reinterprets || r.feeds() {
		return err
	}
	sql, options := r.conditionQuery(after, g)
	relation := catalog.ViewUse{Namespace: column.Namespace, Name: column.Name}
	u, _ := pgsql.UsageOf(sql, relation, options) // bindTrigger reports an invalid condition
	if slices.Contains(u.Ordered, column.Column) {
		r.warnf("%s compares column %q of %s by the order of its new type", o, column.Column, relation)
	}
	return nil
}

func (r *rebinder) bindTrigger(ctx context.Context, d *ddl.Editor, t *catalog.Table, o *catalog.Object) error {
	g, err := triggerdef.Decode(o)
	if err != nil || g.When == nil {
		return err
	}
	if d, err = r.readable(d); err != nil {
		return err
	}
	in, rows := r.callIn(d.Catalog, t.Namespace), &call.Trigger{Row: pgcatalog.RowType(t)}
	rows.Old, rows.New = make([]datum.Value, len(rows.Row.Fields)), make([]datum.Value, len(rows.Row.Fields))
	if t.Kind == catalog.User {
		rows.Owner.Type = pgvalue.Builtin(pgvalue.Text)
	}
	in.Describe = true
	_, err = in.Routines.Holds(ctx, in, g.Condition(t, sqlquote.Ident), rows)
	return err
}
