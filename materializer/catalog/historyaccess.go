package catalog

import (
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/rights"
)

// RequireHistory returns nil if a caller who may read t may also read its replaced and deleted
// rows, and otherwise a *problem.Error for the client.
func (c *Catalog) RequireHistory(caller identity.Caller, t *Table) error {
	if now := c.TableByID(t.ID); now != nil {
		t = now
	}
	if caller.Admin || !c.hasPrivateHistory(t, map[*StoredView]bool{}) {
		return nil
	}
	return c.requireHistoryOn(caller, t.Object())
}

// RequireViewHistory is like RequireHistory for a view that is read as of an earlier moment.
func (c *Catalog) RequireViewHistory(caller identity.Caller, v *StoredView) error {
	if caller.Admin || !c.readsPrivateHistory(v, map[*StoredView]bool{}) {
		return nil
	}
	return c.requireHistoryOn(caller, v.Object())
}

func (c *Catalog) requireHistoryOn(caller identity.Caller, o rights.Object) error {
	if c.rights.OnObject(&caller, o)&identity.History != 0 {
		return nil
	}
	_, name := c.Describe(o)
	return problem.New(problem.Forbidden, "permission denied for the history of %s", name).
		WithHint("%s", privilegeHint(caller, identity.History, name)).Because(ErrDenied)
}

// hasPrivateHistory reports whether t, or a table from which it derives, has the option
// private_history. All rows of a stream are current, so it has no history to withhold.
func (c *Catalog) hasPrivateHistory(t *Table, seen map[*StoredView]bool) bool {
	return t.Options.PrivateHistory || t.Derived != nil && t.Kind != Stream && c.readsPrivateHistory(t.plan().dependent, seen)
}

func (c *Catalog) readsPrivateHistory(v *StoredView, seen map[*StoredView]bool) bool {
	if v == nil || seen[v] {
		return false
	}
	seen[v] = true
	return slices.ContainsFunc(v.Uses, func(u ViewUse) bool {
		if t := c.tables.named(u.Namespace, u.Name); t != nil {
			return c.hasPrivateHistory(t, seen)
		}
		return c.readsPrivateHistory(c.StoredView(u.Namespace, u.Name), seen)
	})
}
