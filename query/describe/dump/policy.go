package dump

import (
	"slices"
	"strings"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/policy"
)

// security returns the row security that a script sets for t, or "" if it sets none.
func (s *Script) security(t *catalog.Table) catalog.RowSecurity {
	if s.Catalog.HasRowSecurity(t) {
		return catalog.RowSecurityEnabled
	}
	protected := func(source *catalog.Table) bool {
		return !authorize.For(s.Catalog, identity.Caller{}).ShowsAllRows(source)
	}
	if t.Derived != nil && generation(t).Refresh > 0 && s.readsPlainViews(t) && slices.ContainsFunc(s.sources(generation(t).Uses), protected) {
		return catalog.RowSecurityDisabled // the replacement in refreshAsOwner needs an explicit choice
	}
	if t.Derived != nil && slices.ContainsFunc(s.sources(generation(t).Uses), s.Catalog.HasRowSecurity) {
		return catalog.RowSecurityDisabled // an earlier release left it open
	}
	return t.RowSecurity
}

func (s *Script) rowSecurity(t *catalog.Table) {
	switch s.security(t) {
	case catalog.RowSecurityEnabled:
		s.addf("ALTER TABLE %s ENABLE ROW LEVEL SECURITY", nameOf(t))
	case catalog.RowSecurityDisabled:
		s.addf("ALTER TABLE %s DISABLE ROW LEVEL SECURITY", nameOf(t))
	}
}

func (s *Script) policies(t *catalog.Table) {
	if t.ForceRowSecurity {
		s.addf("ALTER TABLE %s FORCE ROW LEVEL SECURITY", nameOf(t))
	}
	byName := func(a, b *rights.Policy) int { return strings.Compare(a.Name, b.Name) }
	for _, stored := range slices.SortedFunc(slices.Values(s.Catalog.Rights().Policies(t.ID)), byName) {
		p, exact := policy.Standalone(s.Catalog, stored)
		if !exact {
			s.warnf("policy %q of %s may not have the same meaning in a new statement; state it again with ALTER POLICY", p.Name, t.QualifiedName())
		}
		if using, check := s.writtenCondition(p.Using), s.writtenCondition(p.Check); (using != "" || p.Using == "") && (check != "" || p.Check == "") {
			p.Using, p.Check = using, check // a statement has one dialect
		}
		s.addf("CREATE POLICY %s ON %s%s", sqlquote.Ident(p.Name), nameOf(t), policyClauses(p))
	}
}

func policyClauses(p *rights.Policy) string {
	return when(p.Restrictive, " AS RESTRICTIVE") +
		when(p.For != identity.Select|identity.Write, " FOR "+p.For.String()) +
		when(len(p.To) > 0, " TO "+sqlquote.Idents(p.To)) +
		when(p.Using != "", "\n  USING ("+p.Using+")") +
		when(p.Check != "", "\n  WITH CHECK ("+p.Check+")")
}
