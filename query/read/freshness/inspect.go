package freshness

import (
	"slices"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// Name is the schema and the name of a table or view.
type Name = [2]string

// NameOf returns the name of t.
func NameOf(t *catalog.Table) Name { return Name{t.Namespace, t.Name} }

// Policies resolves the subqueries of policies.
type Policies interface {
	// TablesOf returns the tables that the conditions of p name.
	TablesOf(c *catalog.Catalog, p *rights.Policy) []*catalog.Table
}

// AnyMarked reports whether any table has a mark. If none has, every Report is empty.
func AnyMarked(c *catalog.Catalog) bool { return c.AnyAbandoned() || c.Objects().AnyOutdated() }

// Inspect finds the marked tables that a caller reads through the names of a query. If policies is nil, it
// omits those that only policies read.
func Inspect(c *catalog.Catalog, policies Policies, caller identity.Caller, names ...Name) Report {
	if !AnyMarked(c) {
		return nil
	}
	in := &inspection{catalog: c, policies: policies, caller: authorize.For(c, caller)}
	for _, name := range names {
		in.seen, in.named = map[visit]bool{}, name
		in.relation(name, route{subject: in.caller})
	}
	return in.report
}

// VoidsPolicies reports whether t is abandoned or faulted, or derives from a table that is.
func VoidsPolicies(c *catalog.Catalog, t *catalog.Table) bool {
	return slices.ContainsFunc(Inspect(c, nil, identity.Root, NameOf(t)), finding.voidsPolicies)
}

// inspection is the work of one Inspect.
type inspection struct {
	catalog  *catalog.Catalog
	policies Policies
	caller   *authorize.Checker
	report   Report

	named Name // by the query
	seen  map[visit]bool
}

// route describes how a query reaches a table or view.
type route struct {
	subject  *authorize.Checker // whose policies apply; nil below a materialized view or queue
	inView   bool
	inPolicy bool
}

type visit struct {
	name Name
	route
}

func (in *inspection) relation(name Name, r route) {
	if in.seen[visit{name, r}] {
		return
	}
	in.seen[visit{name, r}] = true
	if v := in.catalog.StoredView(name[0], name[1]); v != nil {
		in.view(v, r)
	} else if t := in.catalog.TableNamed(name[0], name[1]); t != nil {
		in.note(t, r)
		in.sourcesOf(t, r)
		in.policiesOf(t, r)
	}
}

func (in *inspection) view(v *catalog.StoredView, r route) {
	r.inView = true
	switch {
	case r.subject == nil:
	case v.Invoker:
		r.subject = in.caller
	default:
		r.subject = authorize.For(in.catalog, authorize.PolicySubject(in.catalog, v))
	}
	in.uses(v.Uses, r)
}

func (in *inspection) uses(all []catalog.ViewUse, r route) {
	for _, u := range all {
		in.relation(Name{u.Namespace, u.Name}, r)
	}
}

// sourcesOf follows the generation whose rows a materialized view or queue has.
func (in *inspection) sourcesOf(t *catalog.Table, r route) {
	generations := t.Derived.Generations()
	if len(generations) == 0 {
		return
	}
	g := generations[0]
	r.subject, r.inView = nil, true
	if g.Refresh > 0 {
		in.uses(g.Uses, r)
	}
	for _, s := range g.Sources {
		if source := in.catalog.TableByID(s.Table); source != nil {
			in.relation(NameOf(source), r)
		}
	}
}

func (in *inspection) policiesOf(t *catalog.Table, r route) {
	if in.policies == nil || r.subject == nil {
		return
	}
	r.inPolicy = true
	applied, _ := r.subject.PoliciesFor(t, identity.Select)
	for _, p := range applied {
		for _, read := range in.policies.TablesOf(in.catalog, p) {
			in.relation(NameOf(read), r)
		}
	}
}

// note adds t to the report if it has a mark.
func (in *inspection) note(t *catalog.Table, r route) {
	outdated := in.catalog.Objects().OutdatedOf(t.ID)
	if outdated == "" && !t.Abandoned {
		return
	}
	noun := "view"
	if named := in.catalog.TableNamed(in.named[0], in.named[1]); named != nil {
		noun = named.Noun()
	}
	in.report = append(in.report, finding{
		table: t, outdated: outdated, inView: r.inView, inPolicy: r.inPolicy,
		known: !r.inView && !r.inPolicy || in.caller.Sees(t), named: noun + " " + in.named[0] + "." + in.named[1],
	})
}
