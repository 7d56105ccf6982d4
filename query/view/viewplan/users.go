package viewplan

import (
	"slices"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
)

// userColumns returns the symbol of _user for each reference to a user table in r.
func (r *relation) userColumns() (all []string) {
	if r.table != nil && r.table.Kind == catalog.User {
		return r.symbols[:1]
	}
	for _, in := range r.inputs {
		all = append(all, in.userColumns()...)
	}
	return all
}

// separates reports whether no operator in r ranks the rows of different users together. Even the
// absence of a row from a top-N tells its user about those of others. user is a column of r, so it is a
// key of all groups.
func (k keyFinder) separates(r *relation, user string) bool {
	for side, in := range r.inputs {
		if !in.provides(ref(user)) {
			continue
		}
		partition, ranks := r.Keys, r.Op == flowplan.Top || r.Op == flowplan.Window
		if r.Op == flowplan.AsOf && side == 1 {
			partition, ranks = r.RightKeys, true
		}
		if ranks && !slices.Contains(k.determined(in, partition), user) || !k.separates(in, user) {
			return false
		}
	}
	return true
}

// determined returns the given columns of r, and others that have one value wherever these do.
func (k keyFinder) determined(r *relation, fixed []string) []string {
	fixed = union(fixed, k.constants(r)...)
	if r.Op == flowplan.InnerJoin {
		equalities, _ := k.equalities(r)
		for _, e := range equalities {
			for side, n := range e.sides {
				if c, ok := n.(expr.Column); ok && e.exact && subset(symbolsIn(e.sides[1-side]), fixed) {
					fixed = union(fixed, c.Name)
				}
			}
		}
		fixed = k.determined(r.inputs[1], fixed)
	}
	if len(r.inputs) == 0 || r.Op == flowplan.Union {
		return fixed
	}
	return k.determined(r.inputs[0], fixed)
}
