package subscribe

import (
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/query/parse"
)

// Reasons for a reset.
const (
	otherRows      = "you may see other rows than before"
	otherQuery     = "the position is of another query, table or cluster, or you may see other rows than before"
	otherTable     = "the table was replaced"
	otherColumns   = "the columns of the table have changed"
	unconfirmed    = "the initial rows were not acknowledged"
	wasRestored    = "the database was restored or recovered; the stored position was "
	historyRemoved = "changes have been removed from the history"
	notReplayable  = "the earliest changes are no longer in the log"
)

// reach waits until the log has reached the positions in the request. It does not wait for a
// position whose changes have been removed, or for a live query's position from another log. Such a
// subscription starts over.
func (r *Registry) reach(ctx context.Context, q *Request) error {
	l := r.options.Log
	if err := l.Reach(ctx, q.AtLeast); err != nil || q.From == nil || l.Lost(*q.From) != nil {
		return err
	}
	err := l.Reach(ctx, *q.From)
	if q.From.Tag() != 0 && problem.Is(err, problem.PositionInvalid) {
		q.From = new(l.Position().WithTag(voidTag))
		return nil
	}
	return err
}

// resume checks that the rows that a new subscriber has at the requested position are those of its
// query. If they are not, the subscription performs a changeover or starts over. row is the stored
// query that it resumes, or nil.
func (s *Subscription) resume(ctx context.Context, row *storedQuery) {
	q := &s.request
	if q.From == nil {
		if row != nil && row.resumesHere && q.Name != "" && q.Snapshot {
			s.startOverBecause(unconfirmed)
		}
		return
	}
	if s.inFiles {
		s.mu.sent = s.replayCursor()
		s.mu.confirmed = s.mu.sent
		return
	}
	reason := ""
	// There is no record of the token with which the stored query was read.
	tokenUnknown := q.From.Tag() == 0 && q.Since == nil && !q.Replace && row != nil && (row.position == nil || row.isUntagged()) &&
		s.registry.dependsOnToken(s.query, s.visibility.Load())
	restored := row != nil && row.resumesHere && s.isFromBackup(*q.From)
	switch {
	case s.resetReason == historyRemoved:
		reason = historyRemoved + ", or " + otherQuery
	case q.withheld:
		reason = historyWithheld
	case s.cannotReplay():
		reason = notReplayable
	case restored:
		reason = wasRestored + q.From.WithTag(0).String()
	case tokenUnknown:
		reason = otherRows
	case q.From.Tag() == 0 && q.Since == nil:
		reason = s.registry.changedAfter(*q.From, s.query, s.visibility.Load())
	case q.From.Tag() != 0 && !s.registry.isOf(*q.From, s.query):
		reason = otherQuery
	}
	s.mu.sent = s.tagged(*q.From)
	if reason != "" && (restored || tokenUnknown || reason == notReplayable || !s.resumeByChangeover(ctx, row)) {
		s.startOverBecause(reason)
		s.mu.sent = s.registry.options.Log.Position().WithTag(voidTag)
	}
	s.mu.confirmed = s.mu.sent
}

// isFromBackup reports whether a position may have been stored before a restore or a recovery. The
// subscriber may then have received later events, which are lost.
func (s *Subscription) isFromBackup(stored log.Position) bool {
	r := s.registry
	return stored.Tag() != voidTag && r.options.Log.RestoredSince(s.table, stored) && !r.hasTag(stored, s.query.table, s.query.tag)
}

// resumeByChangeover continues a named query whose caller has different memberships or more
// privileges than at the requested position. It reports whether that was possible.
func (s *Subscription) resumeByChangeover(ctx context.Context, row *storedQuery) bool {
	r, now, from := s.registry, s.query, *s.request.From
	if row == nil || s.request.Name == "" || s.request.Replace || s.result != nil || s.resetReason != "" || from.Tag() == voidTag {
		return false
	}
	// Without a tag, only the stored position shows that the subscriber has rows of this query.
	if from.Tag() == 0 && (row.position == nil || !from.Covers(*row.position) || r.wasReplaced(now.table, from) || r.wasAltered(now, from)) {
		return false
	}
	before := r.reconstructQuery(ctx, now, s.visibility.Load(), from, row.created)
	if before == nil {
		return false
	}
	s.query, s.mu.sent = before, before.tagged(from)
	if s.startChangeover(ctx, now) != nil {
		s.query = now
		return false
	}
	return true
}

// isOf reports whether p is a position that q sent in this cluster, or in the cluster from whose
// backup this one was restored. The log rejects positions that the backup does not contain.
func (r *Registry) isOf(p log.Position, q *liveQuery) bool {
	return r.hasTag(p, q.table, q.tag) || r.hasTag(p, q.table, q.fingerprint.tagIn(r.options.Origin))
}

// hasTag reports whether p has the tag of a query of t, alone or with a bookmark in the log.
func (r *Registry) hasTag(p log.Position, t *catalog.Table, tag log.Tag) bool {
	if p.Tag() == tag {
		return true
	}
	ends, err := r.endsAt(t, p)
	return err == nil && p.Tag() == bookmarked(tag, archive.BookmarkAt(ends))
}

// changedAfter returns the reason why q may have had different rows at an untagged position, or ""
// if there is none. Such a position comes from a write, a SELECT or an earlier release. It does not
// identify its user, so only changes that the log records can be detected.
func (r *Registry) changedAfter(from log.Position, q *liveQuery, vs *visibilityState) string {
	switch {
	case r.wasReplaced(q.table, from):
		return otherTable
	case r.wasAltered(q, from):
		return otherColumns
	case r.rulesChanged(vs, q.table, from) || r.setsChanged(vs, from):
		return otherRows
	}
	return ""
}

// Columns of system.tables and system.schema_history.
const (
	tablesNamespace, tablesName, tablesID = 0, 1, 2
	tablesDefinition                      = 5
	historyTable, historyVersion          = 0, 1
)

// wasReplaced reports whether another table has had the name of t after a position.
func (r *Registry) wasReplaced(t *catalog.Table, from log.Position) bool {
	return r.catalogChanged(catalog.SystemTables, from, func(row row.Row) bool {
		return row.Column(tablesID).Int() != int64(t.ID) && row.Column(tablesName).Str() == t.Name && row.Column(tablesNamespace).Str() == t.Namespace
	})
}

// wasAltered reports whether a column that q reads was added, changed or dropped after a position.
func (r *Registry) wasAltered(q *liveQuery, from log.Position) bool {
	t := q.table
	return len(t.Versions) > 1 && r.catalogChanged(catalog.SystemSchemaHistory, from, func(row row.Row) bool {
		added := int(row.Column(historyVersion).Int())
		return row.Column(historyTable).Int() == int64(t.ID) && added > 1 && added <= len(t.Versions) &&
			q.differsIn(t.Versions[added-2])
	})
}

// differsIn reports whether the text of q reads different columns in an earlier schema version.
func (q *liveQuery) differsIn(schema *row.Schema) bool {
	items, err := expandItems(q.statement.Items, schema) // * may have had more columns
	return q.bound.fingerprint(q.table, schema) != q.fingerprint ||
		slices.ContainsFunc(q.statement.Items, func(item parse.SelectItem) bool { return item.Star }) &&
			(err != nil || len(items) != len(q.bound.Items))
}

// catalogChanged calls changedSince for a catalog table. It returns false for a position that does
// not include the catalog's group.
func (r *Registry) catalogChanged(id log.TableID, from log.Position, concerns func(row.Row) bool) bool {
	l := r.options.Log
	if from.Part(l.GroupOf(log.Partition{Table: id})).Index == 0 || l.Lost(from) != nil {
		return false
	}
	return r.changedSince(r.options.Materializer.Catalog().TableByID(id), from, concerns)
}

// setsChanged reports whether the rows that the policies of vs read have changed after a position.
func (r *Registry) setsChanged(vs *visibilityState, from log.Position) bool {
	return slices.ContainsFunc(vs.watches, func(rc *receiver) bool {
		q := rc.broadcast.query
		return r.changedSince(q.table, from, q.mayMatch)
	})
}

// mayMatch reports whether q matches a row, or fails on it.
func (q *liveQuery) mayMatch(row row.Row) bool {
	ok, err := q.match(row)
	return ok || err != nil
}

// changedSince reports whether a row for which concerns is true may have been written or removed
// after a position.
func (r *Registry) changedSince(t *catalog.Table, from log.Position, concerns func(row.Row) bool) bool {
	changed := false
	err := r.eachChange(t, from, func(c row.Change) bool {
		changed = touches(t, c, concerns)
		return !changed
	})
	return changed || err != nil // the log may have been trimmed
}

// touches reports whether a change may have written or removed a row for which concerns is true.
func touches(t *catalog.Table, c row.Change, concerns func(row.Row) bool) bool {
	return slices.ContainsFunc([][]byte{c.Old, c.New}, func(raw []byte) bool {
		if raw == nil {
			return false
		}
		row, err := t.DecodeRow(raw)
		return err != nil || concerns(row)
	})
}

// eachChange calls f for each change of t after a position, until f returns false.
func (r *Registry) eachChange(t *catalog.Table, from log.Position, f func(row.Change) bool) error {
	tail, err := r.options.Log.Tail(t.ID, t.Partitions, from)
	if err != nil {
		return err
	}
	defer tail.Close()
	for {
		records, err := tail.Poll(feedBytes)
		if err != nil || len(records) == 0 {
			return err
		}
		for _, record := range records {
			if c, err := row.DecodeChange(record); err != nil || !f(c) {
				return err
			}
		}
	}
}
