package pgsource

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/jackc/pglogrepl"
)

// sender is a relation under which the source sends changes. Its message has the columns as they were at
// those changes, whereas a survey has the present ones.
type sender struct {
	*pglogrepl.RelationMessage
	partition uint32 // that has had the next change, if it is sent under its root
	doubted   bool   // the next resolution needs a survey
	resolved  bool
	converter *converter // nil if its changes are ignored
}

// needsCopy notes that a table has changed in a way that no message describes.
func (f *follower) needsCopy(t *table, why string) error {
	f.stale[t.OID] = why
	return errCopy
}

// converterOf returns the converter for the changes of a relation. It returns nil if a copy will bring
// them, or if the table is no longer published.
func (a *applier) converterOf(ctx context.Context, oid uint32) (*converter, error) {
	s := a.senders[oid]
	if v := s.converter; s.resolved && (v == nil || a.tables[v.table.OID] == v.table && a.catalog().TableByID(v.local.ID) == v.local) {
		return v, nil
	}
	t, err := a.resolve(ctx, s)
	if s.resolved, s.doubted, s.converter = true, false, nil; t == nil || err != nil {
		return nil, err
	}
	var names []string
	for _, c := range s.Columns {
		names = append(names, c.Name)
	}
	s.converter, err = a.newConverter(a.catalog(), t, names)
	return s.converter, err
}

// resolve returns the table of a sender, after it has given that the sender's columns.
func (a *applier) resolve(ctx context.Context, s *sender) (*table, error) {
	ignored := func(t *table) bool { return t != nil && (t.Copied == 0 || a.stale[t.OID] != "") }
	t := a.tables.receiving(s.RelationID)
	if ignored(t) {
		return nil, nil
	} else if t != nil && !s.doubted && s.fits(t) {
		return t, nil
	}
	all, err := a.surveyed(ctx)
	now := all.receiving(s.RelationID)
	if err != nil || now == nil {
		return nil, err
	}
	if t = a.tables[now.OID]; t == nil || ignored(t) {
		return nil, nil
	}
	then := s.describe(t, now)
	if then == nil {
		return nil, a.needsCopy(t, "its columns, key or partitions have changed")
	} else if why := t.whyCopy(then); why != "" {
		return nil, a.needsCopy(t, why)
	}
	// A file may have been replaced for a later change of a column, which must still be noticed.
	then.Files = maps.Clone(now.Files)
	maps.Copy(then.Files, t.Files)
	return then, a.replace(ctx, t, then)
}

// fits reports whether s has exactly the columns of t, identifies its rows by at least its key, and stands
// for one of its partitions.
func (s *sender) fits(t *table) bool {
	if s.partition != 0 && t.Files[s.partition] == 0 || !s.hasOrderOf(t) {
		return false
	}
	identifies := slices.ContainsFunc(s.Columns, func(c *pglogrepl.RelationMessageColumn) bool { return c.Flags != 0 })
	matched := 0
	for _, c := range t.Columns {
		i := slices.IndexFunc(s.Columns, func(sent *pglogrepl.RelationMessageColumn) bool { return sent.Name == c.Name })
		switch {
		case i < 0 && c.Generated:
			continue
		case i < 0 || s.Columns[i].DataType != c.Type || s.Columns[i].TypeModifier != c.Modifier:
			return false
		case identifies && s.Columns[i].Flags == 0 && slices.Contains(t.Key, c.Number):
			return false
		}
		matched++
	}
	return matched == len(s.Columns)
}

// hasOrderOf reports whether the columns of s are in the order of t, so that none have exchanged their names.
// Only a survey has the order of a partition that differs from its root.
func (s *sender) hasOrderOf(t *table) bool {
	number := map[string]int{}
	for _, c := range t.Columns {
		number[c.Name] = c.Number
	}
	if i := slices.IndexFunc(t.published, func(r *relation) bool { return r.OID == s.RelationID }); i >= 0 {
		for _, c := range t.published[i].Columns {
			number[c.Name] = c.Number
		}
	}
	return slices.IsSortedFunc(s.Columns, func(a, b *pglogrepl.RelationMessageColumn) int { return number[a.Name] - number[b.Name] })
}

// describe returns the table as it was at the changes of s, which lie between old and now. It returns nil
// if that is uncertain.
func (s *sender) describe(old, now *table) *table {
	then := *now
	then.state, then.LastNumber, then.Columns = old.state, old.LastNumber, nil
	for _, c := range now.Columns {
		was := old.columnNumbered(c.Number)
		sent := slices.ContainsFunc(s.Columns, func(sent *pglogrepl.RelationMessageColumn) bool { return sent.Name == c.Name })
		switch {
		case sent, c.Generated && was != nil:
			then.Columns, then.LastNumber = append(then.Columns, c), max(then.LastNumber, c.Number)
		case was != nil: // it was renamed afterwards
			return nil
		}
	}
	if slices.ContainsFunc(then.Key, func(number int) bool { return then.columnNumbered(number) == nil }) || !s.fits(&then) {
		return nil
	}
	return &then
}

// replace alters the table of old within the current transaction.
func (a *applier) replace(ctx context.Context, old, next *table) error {
	if err := a.evaluate(ctx); err != nil {
		return err
	}
	if err := a.definer(a.x).alter(ctx, old, next, false); err != nil {
		return err
	}
	a.tables = maps.Clone(a.tables) // the monitor may be reading it
	a.tables[old.OID] = next
	a.known.Store(new(a.tables))
	return nil
}

// reconcile follows the differences that a survey has found, once the changes before it are applied.
func (a *applier) reconcile(ctx context.Context, latest *atomic.Pointer[survey]) error {
	s := latest.Load()
	if s == nil || a.inTransaction || a.reached < s.before {
		return nil
	}
	if latest.Store(nil); s.regroups {
		return errCopy
	}
	for _, next := range s.tables.sorted() {
		old := a.tables[next.OID]
		if old == nil || old != s.basedOn[next.OID] { // it may be newer than the survey
			continue
		}
		if why := old.whyCopy(next); why != "" {
			return a.needsCopy(old, why)
		}
		if next.state = old.state; next.equals(old) {
			continue
		}
		if err := a.replace(ctx, old, next); err != nil {
			return err
		}
	}
	return a.commit(ctx)
}
