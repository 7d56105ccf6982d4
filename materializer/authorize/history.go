package authorize

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/rights"
)

// RequireHistory returns nil if a caller who may read t may also read its replaced and deleted
// rows, and otherwise a *problem.Error for the client.
func (k *Checker) RequireHistory(t *catalog.Table) error {
	if now := k.catalog.TableByID(t.ID); now != nil {
		t = now
	}
	if k.caller.Admin || !hasPrivateHistory(k.catalog, t, map[*catalog.StoredView]bool{}) {
		return nil
	}
	return k.requireHistoryOn(t.Object())
}

// RequireViewHistory is like RequireHistory for a view that is read as of an earlier moment.
func (k *Checker) RequireViewHistory(v *catalog.StoredView) error {
	if k.caller.Admin || !readsPrivateHistory(k.catalog, v, map[*catalog.StoredView]bool{}) {
		return nil
	}
	return k.requireHistoryOn(v.Object())
}

func (k *Checker) requireHistoryOn(o rights.Object) error {
	if k.catalog.Rights().OnObject(&k.caller, o)&identity.History != 0 {
		return nil
	}
	_, name := k.catalog.Describe(o)
	return problem.New(problem.Forbidden, "permission denied for the history of %s", name).
		WithHint("%s", privilegeHint(k.caller, identity.History, name)).Because(ErrDenied)
}

// hasPrivateHistory reports whether t, or a table from which it derives, has the option
// private_history. All rows of a stream are current, so it has no history to withhold.
func hasPrivateHistory(c *catalog.Catalog, t *catalog.Table, seen map[*catalog.StoredView]bool) bool {
	return t.Options.PrivateHistory || t.Derived != nil && t.Kind != catalog.Stream && readsPrivateHistory(c, t.Dependent(), seen)
}

func readsPrivateHistory(c *catalog.Catalog, v *catalog.StoredView, seen map[*catalog.StoredView]bool) bool {
	if v == nil || seen[v] {
		return false
	}
	seen[v] = true
	return slices.ContainsFunc(v.Uses, func(u catalog.ViewUse) bool {
		if t := c.TableNamed(u.Namespace, u.Name); t != nil {
			return hasPrivateHistory(c, t, seen)
		}
		return readsPrivateHistory(c, c.StoredView(u.Namespace, u.Name), seen)
	})
}
