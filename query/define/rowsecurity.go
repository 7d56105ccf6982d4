package define

import (
	"fmt"
	"slices"

	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/define/security"
	"kalamlog.dev/kalam/query/policy"
	"kalamlog.dev/kalam/query/write"
)

// cascadeToPolicies drops policies for a CASCADE of PostgreSQL's dialect. Those of other owners remain and
// block the statement, because a table shows more rows without a restrictive policy.
func (s *statement) cascadeToPolicies(d *ddl.Editor, policies []*rights.Policy) error {
	definer := security.Definer{Definition: s.Definition}
	for _, p := range policies {
		if c := d.Catalog; s.Translated && authorize.For(c, s.Caller).RequireOwner(c.TableByID(p.Table).Object()) == nil {
			x := s.Transaction()
			if x == nil {
				return write.ErrNeedsTransaction
			}
			x.Revokes = true
			if err := d.Add(definer.RemovePolicy(c, p)).Apply(); err != nil {
				return err
			}
		}
	}
	return nil
}

// forceWarnings names what stops working because the policies of the altered table apply to its owners.
func (a *alteration) forceWarnings(before *catalog.Catalog) (all []string) {
	t, d := a.Table(), ddl.Edit(before)
	if !t.ForceRowSecurity || d.ReplaceTable(t, a.Now).Apply() != nil {
		return nil
	}
	warn := func(of *catalog.Table, consequence string) {
		if authorize.For(before, a.Caller).Sees(of) {
			all = append(all, consequence+" does not see all rows of "+t.QualifiedName()+"; choose an owner with BYPASSRLS")
		}
	}
	for _, v := range before.AllTables() {
		if v.Derived == nil || !slices.ContainsFunc(v.Sources(), func(s catalog.Source) bool { return s.Table == t.ID }) {
			continue
		}
		owner := authorize.PolicySubject(before, &catalog.StoredView{Owner: before.OwnerOf(v.Object())})
		if !authorize.For(d.Catalog, owner).ReadsSources(v) {
			warn(v, "only administrators can read "+v.QualifiedName()+" while its owner")
		}
	}
	for _, p := range policy.Blocked(d.Catalog, t.ID) {
		of := before.TableByID(p.Table)
		warn(of, fmt.Sprintf("policy %q of %s fails while the owner of its SECURITY DEFINER function", p.Name, of.QualifiedName()))
	}
	return all
}
