package define

import (
	"cmp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/define/proposal"
	"kalamlog.dev/kalam/query/parse"
)

// adoptIndex runs ADD CONSTRAINT ... USING INDEX, which turns a unique index into a constraint.
func (a *alteration) adoptIndex(c *catalog.Catalog, st parse.Key) error {
	t := a.Table()
	index := t.KeyNamed(st.Index)
	switch {
	case !slices.Contains(t.IndexNames(), st.Index):
		return problem.New(problem.UnknownConstraint, "%s has no index %q", t.QualifiedName(), st.Index)
	case index == nil || !index.IsIndex || index.Guard != nil || !index.HasOnlyColumns():
		return problem.New(problem.InvalidDefinition, "%q is not a unique index of plain columns, or belongs to a constraint", st.Index).
			WithState(proposal.WrongObjectType)
	case st.Deferrable:
		return problem.New(problem.Unsupported, "a constraint with USING INDEX cannot be deferrable")
	}
	k := *index
	k.Name, k.IsIndex, k.Primary = cmp.Or(st.Name, k.Name), false, st.Primary
	if k.Name != index.Name {
		if err := a.CheckKeyName(c, k.Name, true); err != nil {
			return err
		}
	}
	for _, i := range t.ShownParts(index) {
		st.Parts = append(st.Parts, expr.Column{Name: t.ColumnOf(k.Parts[i]).Name})
	}
	if err := a.preparePrimaryKey(st); err != nil {
		return err
	}
	a.PutKey(k)
	return nil
}
