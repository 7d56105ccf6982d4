package subscribe

import (
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// historyWithheld is the reason for the reset of a subscriber who may not read the missed changes.
const historyWithheld = "rows have been replaced or deleted, and reading them needs the HISTORY privilege"

// authorizeStart checks the start of a new subscription before any expression is evaluated on
// earlier rows. A caller who may not read the history of t cannot start at a time or an offset.
// Positions can be constructed, so such a caller resumes only if all missed changes are inserts, and
// otherwise gets a reset. This must not depend on the query: a reset would then reveal that a
// deleted row matches its condition.
func (s *Subscription) authorizeStart(caller identity.Caller, t *catalog.Table) error {
	r, q := s.registry, &s.request
	if q.From == nil || q.Since != nil && *q.Since == Latest && q.offset == nil {
		return nil
	}
	denied := authorize.For(r.options.Materializer.Catalog(), caller).RequireHistory(t)
	s.readsHistory = denied == nil
	if denied == nil || q.Since != nil {
		return denied
	}
	onlyInserts := true
	unreadable := r.eachChange(t, *q.From, func(c row.Change) bool {
		onlyInserts = c.Op == row.Inserted
		return onlyInserts
	}) != nil
	if unreadable || !onlyInserts {
		q.From, q.withheld = new(r.options.Log.Position().WithTag(voidTag)), true
	}
	return nil
}

// lostHistory reports whether s is still reading earlier changes that its caller may no longer read.
func (s *Subscription) lostHistory() bool {
	if !s.readsHistory || !s.inFiles && s.changes == nil && s.changeover == nil {
		return false
	}
	return authorize.For(s.registry.options.Materializer.Catalog(), s.caller.Caller()).RequireHistory(s.query.table) != nil
}

// withdrawHistory makes s start over with the rows that its caller may see now.
func (s *Subscription) withdrawHistory() {
	if s.changeover != nil {
		s.query = s.changeover.now
	}
	s.readsHistory = false
	s.startOverBecause(historyWithheld)
}
