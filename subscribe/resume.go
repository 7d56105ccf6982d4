package subscribe

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/stored"
	"kalamlog.dev/kalam/subscribe/tag"
)

// Reasons for a reset.
const (
	otherQuery     = "the position is of another query, table or cluster, or you may see other rows than before"
	unconfirmed    = "the initial rows were not acknowledged"
	wasRestored    = "the database was restored or recovered; the stored position was "
	historyRemoved = "changes have been removed from the history"
	notReplayable  = "the earliest changes are no longer in the log"
)

// historyWithheld is the reason for the reset of a subscriber who may not read the missed changes.
const historyWithheld = "rows have been replaced or deleted, and reading them needs the HISTORY privilege"

// authorizeStart checks the start of a new subscription before any expression is evaluated on
// earlier rows. A caller who may not read the history of t cannot start at a time or an offset.
// Positions can be constructed, so such a caller resumes only if all missed changes are inserts, and
// otherwise gets a reset. This must not depend on the query: a reset would then reveal that a
// deleted row matches its condition.
func (r *Registry) authorizeStart(ctx context.Context, q *Request, caller identity.Caller, t *catalog.Table) (readsHistory bool, err error) {
	if q.From == nil || q.continues || q.Since != nil && *q.Since == Latest && q.offset == nil {
		return false, nil
	}
	denied := authorize.For(r.options.Materializer.Catalog(), caller).RequireHistory(t)
	if denied == nil || q.Since != nil {
		return denied == nil, denied
	}
	onlyInserts, err := r.log.HasOnlyInserts(ctx, t, *q.From)
	if err != nil && !problem.Is(err, problem.Trimmed) && t.Evicts { // its storage may be unavailable
		return false, err
	}
	if !onlyInserts {
		q.From, q.withheld = new(r.log.Position().WithTag(tag.Void)), true
	}
	return false, nil
}

// resume checks that the rows that a new subscriber has at the requested position are those of its
// query. If they are not, the subscription performs a changeover or starts over. row is the stored
// query that it resumes, or nil.
func (s *tableQuery) resume(ctx context.Context, row *stored.Row) {
	q, l, query, vs := s.request, s.registry.log, s.source.Query(), s.guard.State()
	if q.From == nil {
		if q.atStored && q.Name != "" && q.Snapshot {
			s.source.Restart(query, unconfirmed)
		}
		return
	}
	rows, isRows := s.source.(*rowSource)
	if isRows && rows.inFiles {
		s.entry.StartAt(rows.replayCursor())
		return
	}
	reason := ""
	// There is no record of the token with which the stored query was read.
	tokenUnknown := q.From.Tag() == 0 && q.Since == nil && !q.Replace && row != nil && (row.Position == nil || row.IsUntagged()) &&
		vs.DependsOnToken(query)
	restored := q.atStored && s.isFromBackup(*q.From)
	switch {
	case isRows && rows.resetReason == historyRemoved:
		reason = historyRemoved + ", or " + otherQuery
	case q.withheld:
		reason = historyWithheld
	case q.isFromEarliest() && !q.From.IsZero() && (!isRows || query.Table.ID < catalog.FirstUserTable):
		reason = notReplayable
	case restored:
		reason = wasRestored + q.From.WithTag(0).String()
	case tokenUnknown:
		reason = event.OtherRows
	case q.From.Tag() == 0 && q.Since == nil:
		reason = vs.ChangedAfter(*q.From, query)
	case q.From.Tag() != 0 && !l.HasTag(*q.From, query.Table, query.Tags()...):
		reason = otherQuery
	}
	s.entry.StartAt(s.source.Tagged(*q.From))
	if reason != "" && (restored || tokenUnknown || reason == notReplayable || !isRows || !rows.resumeByChangeover(ctx, row)) {
		s.source.Restart(query, reason)
		s.entry.StartAt(l.Position().WithTag(tag.Void))
	}
}

// isFromBackup reports whether a position may have been stored before a restore or a recovery. The
// subscriber may then have received later events, which are lost.
func (s *tableQuery) isFromBackup(p log.Position) bool {
	l, q := s.registry.log, s.source.Query()
	return p.Tag() != tag.Void && l.RestoredSince(q.Table.ID, p) && !l.HasTag(p, q.Table, q.Tag)
}

// checkResumed calls SetVisibility for a new subscription that resumes with the tag of its
// query. The caller's visibility may have been different for part of the time since that position.
func (s *tableQuery) checkResumed(ctx context.Context) error {
	history := s.request.Since != nil && *s.request.Since != Latest // uses the current privileges
	rows, isRows := s.source.(*rowSource)
	if s.request.From == nil || history || !isRows || rows.changeover != nil || !s.guard.State().HasSets() {
		return nil
	}
	return rows.SetVisibility(ctx, rows.query.Table, s.guard.State().Visibility)
}
