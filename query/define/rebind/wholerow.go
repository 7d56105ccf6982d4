package rebind

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/query/define/derived"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/policy"
)

// The translation of a whole row has the names of all columns, as in to_jsonb(t). PostgreSQL neither refuses nor
// validates a change of these, so a definition that cannot follow one keeps its translation.

// WholeRows is the change that concerns the definitions with whole rows.
var WholeRows = Change{Function: parse.WholeRow}

// rowsInPolicies translates the policies again that may have whole rows of a relation whose columns d has changed.
func (b *Binder) rowsInPolicies(d *ddl.Editor, relation catalog.ViewUse) error {
	hasRows := func(p Dependent) bool { return p.Calls(parse.WholeRow) && !p.IsOutdated() }
	if !slices.ContainsFunc(inliningPolicies(d.Catalog), hasRows) || d.Apply() != nil {
		return d.Err()
	}
	c := d.Catalog
	t := c.TableNamed(relation.Namespace, relation.Name)
	for _, p := range inliningPolicies(c) {
		if t == nil || !hasRows(p) || !slices.ContainsFunc(t.Schema().ColumnNames(), func(column string) bool {
			return slices.Contains(policy.Reading(c, t, column), p.Policy)
		}) {
			continue
		}
		next, changed, err := withSources(p, func(_ *catalog.Table, stored string) (string, error) {
			owner, err := b.Owning(c, p) // who may lack the privilege for a new column
			if err != nil {
				return "", err
			}
			return b.translated(c, p, stored, owner.Caller)
		})
		if err != nil {
			b.warnOfRows(c, p, relation)
		} else if changed {
			d.ReplacePolicy(next)
		}
	}
	return d.Apply()
}

// rowsInViews gives the incremental views and queues new plans if a renamed column is a key in their documents.
func (r *renamer) rowsInViews(ctx context.Context) error {
	for _, v := range r.edit.Catalog.Dependents() {
		if v.Table == nil {
			continue
		}
		c := r.edit.Catalog
		t := c.TableByID(v.Table.ID)
		g := t.Derived.Generations()[0]
		if g.Refresh > 0 || slices.Equal(constantsOf(c, g), constantsOf(r.before, r.before.TableByID(t.ID).Derived.Generations()[0])) {
			continue
		}
		trial := ddl.Edit(c)
		if err := r.Derived.Replan(ctx, r.before, trial, t); problem.As(err) != nil {
			r.warnOfRows(c, viewOf(c, v), r.Old)
		} else if err := r.edit.Add(nil, err).Add(trial.Result()).Apply(); err != nil {
			return err
		}
	}
	return nil
}

// constantsOf returns the string constants in the query of g and in the plain views that it reads.
func constantsOf(c *catalog.Catalog, g *catalog.Generation) (all []string) {
	for _, v := range append(derived.Reach(c, g).Views, &catalog.StoredView{Query: g.Query}) {
		for t := range parse.Tokens(v.Query) {
			if t.Kind == parse.TokenString {
				all = append(all, t.Text)
			}
		}
	}
	return all
}

func (b *Binder) warnOfRows(c *catalog.Catalog, d Dependent, relation catalog.ViewUse) {
	name := catalog.HiddenDependent
	if authorize.For(c, b.Caller).Sees(d.Table) {
		name = d.String()
	}
	b.warnf("%s", FormerRowsWarning(name, relation.String()))
}

// FormerRowsWarning returns the warning for a dependent that cannot follow a change of the columns of a relation.
func FormerRowsWarning(dependent, relation string) string {
	return dependent + " keeps the former columns in its whole rows of " + relation + "; replace it"
}
