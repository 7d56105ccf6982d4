package rebind

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/postgres/pgsql"
	"kalamlog.dev/kalam/query/routine/callback"
	"kalamlog.dev/kalam/query/routine/routinedef"
)

// Columns has the columns that a table or view gains and loses in one change of the catalog.
type Columns struct {
	Relation       catalog.ViewUse
	Added, Dropped []string
	Cascading      []string // the dropped ones that have CASCADE
	Retypes        bool     // the same Binder calls Rebind next
}

// FollowColumns keeps the meaning of the bodies of routines and the sources of policies. d has the change, and
// before lacks it.
func (b *Binder) FollowColumns(d *ddl.Editor, before *catalog.Catalog, change Columns) error {
	if len(change.Added)+len(change.Dropped) == 0 {
		return nil
	}
	if err := b.followInLiveQueries(d, before, change); err != nil {
		return err
	}
	if err := b.followInTexts(d, before, change); err != nil || len(change.Added) == 0 {
		return err
	}
	return b.rowsInPolicies(d, change.Relation)
}

func (b *Binder) followInTexts(d *ddl.Editor, before *catalog.Catalog, change Columns) error {
	routines, policies := routinesUsing(before, change.Relation), policiesNaming(before, change.Relation, change.Added...)
	if len(routines)+len(policies) == 0 {
		return b.resume(d)
	}
	if err := d.Apply(); err != nil {
		return err
	}
	var edited []*catalog.Object
	for _, o := range routines {
		if err := b.followDropped(d, before, change, o); err != nil {
			return err
		}
		changed, err := b.followAdded(d, before, change, o)
		if err != nil && !b.feeds() {
			return b.errBody(before, o, "the columns of "+change.Relation.String()).Because(err)
		}
		if changed {
			edited = append(edited, o)
		}
	}
	for _, p := range policies {
		if err := b.followInPolicy(d, before, change, p); err != nil {
			return p.Refusal(err)
		}
	}
	return cmp.Or(b.checkInlining(before, d.Catalog, edited), b.resume(d))
}

// followDropped drops a routine that needs a dropped column. Without CASCADE, it warns of a body that becomes invalid,
// because the next statement may replace it. It returns an error for one that would run with another meaning.
func (b *Binder) followDropped(d *ddl.Editor, before *catalog.Catalog, change Columns, o *catalog.Object) error {
	if len(change.Dropped) == 0 || b.feeds() || d.Catalog.Objects().ByID(o.ID) == nil {
		return nil
	}
	needed := change.Dropped
	breaks, alters, err := b.effectOn(before, d.Catalog, o, change.Relation, func(u pgsql.Usage) bool {
		i := slices.IndexFunc(change.Dropped, func(column string) bool { return slices.Contains(u.Named, column) })
		if i >= 0 {
			needed = change.Dropped[i:]
		}
		return i >= 0
	})
	if err != nil || !breaks && !alters {
		return err
	}
	refusal := b.errBody(before, o, fmt.Sprintf("column %q of %s", needed[0], change.Relation))
	switch {
	case slices.Contains(change.Cascading, needed[0]):
	case alters:
		return refusal.WithHint("replace the %s first, or use CASCADE", o.Kind)
	default:
		b.warnf("%s; replace it", refusal.Message)
		return nil
	}
	for _, user := range append(ddl.Users(d.Catalog, catalog.Use{Object: o.ID}), o) {
		function := callback.RoutineOf(user).String()
		if slices.ContainsFunc(All(d.Catalog), func(caller Dependent) bool { return caller.Calls(function) }) {
			return refusal.WithHint("other definitions call the %s; drop it first with CASCADE", o.Kind)
		}
	}
	return d.DropObject(o, true).Apply()
}

// followAdded edits a body so that the added columns capture none of its names, and are not part of its stars.
func (b *Binder) followAdded(d *ddl.Editor, before *catalog.Catalog, change Columns, o *catalog.Object) (changed bool, _ error) {
	if len(change.Added) == 0 || d.Catalog.Objects().ByID(o.ID) == nil {
		return false, nil
	}
	old, next, err := b.bodies(before, d.Catalog, o)
	if err != nil {
		return false, err
	}
	x := pgsql.Addition{Before: old.options, After: next.options, Relation: change.Relation, Columns: change.Added}
	returnsRows := old.Result.Builtin == "" && o.Uses[old.Result.Use] == before.UseNamed(change.Relation.Namespace, change.Relation.Name)
	return b.editBody(d, o, func(sql string, last bool) (string, error) {
		if !strings.Contains(sql, "*") && !mentions(sql, change.Added...) && !mentions(sql, "natural") {
			return sql, nil
		}
		isCaptured := func(p routinedef.Param) bool { return slices.Contains(change.Added, p.Name) && mentions(sql, p.Name) }
		if _, err := pgsql.UsageOf(sql, change.Relation, old.options); err != nil && !slices.ContainsFunc(old.Inputs(), isCaptured) {
			return sql, nil // the statement was already invalid, so the change does not break it
		}
		x.KeepsStars = last && returnsRows // the result grows too
		return x.Statement(sql)
	})
}

func (b *Binder) followInPolicy(d *ddl.Editor, before *catalog.Catalog, change Columns, p Dependent) error {
	x := pgsql.Addition{
		Before: b.options(before, p.Table.Namespace), After: b.options(d.Catalog, p.Table.Namespace),
		Relation: change.Relation, Columns: change.Added, KeepsStars: true,
	}
	next, changed, err := withSources(p, x.Policy)
	switch {
	case err != nil || !changed:
		return err
	case change.Retypes:
		b.qualified = append(b.qualified, qualifiedPolicy{p, next})
		return nil
	}
	return d.ReplacePolicy(next).Apply()
}
