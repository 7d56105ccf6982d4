package pgsource

import (
	"context"
	"slices"

	"github.com/jackc/pglogrepl"
)

// sender is a relation under which the source sends changes. Its message has the columns as they were at
// those changes, whereas a survey has the present ones.
type sender struct {
	*pglogrepl.RelationMessage
	partition uint32 // that has had the next change, if it is sent under its root
	doubted   bool   // the next resolution needs a survey
	checked   bool   // a look has shown no earlier change that the message hides

	generation uint64     // of the follower, for which the following fields are valid
	converter  *converter // nil unless its table is followed
	copy       *tableCopy // that collects its changes; may be nil
	places     []int      // of the columns of that copy in the message
	labels     labels     // of these
}

// route determines where the changes of a sender go.
func (a *applier) route(ctx context.Context, s *sender) error {
	if v := s.converter; s.generation == a.generation && (v == nil || a.catalog().TableByID(v.local.ID) == v.local) {
		return nil
	}
	t, err := a.resolve(ctx, s)
	var names []string
	for _, c := range s.Columns {
		names = append(names, c.Name)
	}
	s.doubted, s.converter = false, nil
	if t != nil && err == nil {
		s.converter, err = a.newConverter(a.catalog(), t, names)
		err = blame(t, err)
	}
	if err := a.absorb(ctx, err); err != nil {
		return err
	}
	s.copy, err = a.copies.receiving(s.RelationID), nil
	if s.copy != nil && !s.fits(s.copy.Table) && a.begun.FinalLSN >= s.copy.From {
		err, s.copy = a.copies.discard(s.copy), nil
	} else if s.copy != nil {
		s.places, s.labels = nil, labelsOf(s.copy.Table, s.copy.Table.sentNames())
		for _, name := range s.copy.Table.sentNames() {
			s.places = append(s.places, slices.Index(names, name))
		}
	}
	s.generation = a.generation
	return err
}

// resolve returns the followed table of a sender, after it has given that the sender's columns. It may return nil.
func (a *applier) resolve(ctx context.Context, s *sender) (*table, error) {
	for _, t := range []*table{a.announced.receiving(s.RelationID), a.tables.receiving(s.RelationID)} { // a partition may have moved
		if t == nil {
			continue
		}
		if err := a.applyAnnounced(ctx, t.OID); err != nil {
			return nil, err
		}
	}
	t := a.tables.receiving(s.RelationID)
	if t != nil && !t.isFollowed() && t.OID == s.RelationID && !a.mayHaveMoved(s) {
		return nil, nil
	}
	fits := t != nil && t.isFollowed() && !s.doubted && s.fits(t)
	if fits && !a.mayHaveMoved(s) {
		return t, nil
	}
	l, err := a.surveyor.lookAfter(ctx, a.begun)
	if err != nil {
		return nil, err
	}
	s.checked = true
	now := l.tables.receiving(s.RelationID)
	switch stays := now != nil && t != nil && now.OID == t.OID; {
	case t != nil && t.isFollowed() && !stays && t.OID != s.RelationID: // it may have got rows beyond its bounds since
		return nil, needsCopy(t, "a partition has left it")
	case fits && stays:
		return t, t.doubtBefore(a.begun.Xid, now)
	case fits && now == nil:
		return t, nil
	case now == nil && t == nil && !l.snapshot.shows(a.begun.Xid):
		return nil, a.doubtPartitions(ctx)
	case now == nil && t != nil && t.isFollowed():
		return nil, needsCopy(t, "it has changed, and has left its publication")
	case now == nil:
		return nil, nil
	}
	return a.derive(ctx, s, now, l)
}

// mayHaveMoved reports whether a message that fits its table may yet follow a change of its definition.
func (a *applier) mayHaveMoved(s *sender) bool {
	return !s.checked && (a.unannounced || a.surveyor.latest.Load().prefix == "")
}

// derive gives a table the definition that it has had at the changes of a sender. now is its description in a look.
func (a *applier) derive(ctx context.Context, s *sender, now *table, l *look) (*table, error) {
	if c := a.copies.byOID[now.OID]; c != nil && !slices.Contains(c.Table.Senders, s.RelationID) {
		if err := a.copies.discard(c); err != nil {
			return nil, err
		}
	}
	if err := a.applyAnnounced(ctx, now.OID); err != nil {
		return nil, err
	}
	t := a.tables[now.OID]
	if t == nil || !t.isFollowed() {
		return nil, nil
	}
	then := s.describe(t, now)
	if then == nil {
		return nil, needsCopy(t, "its columns, key or partitions have changed")
	} else if why := t.whyCopy(then); why != "" {
		return nil, needsCopy(t, why)
	} else if t.mayConfuseLabels(then) {
		return nil, needsCopy(t, "an enum has gained several labels")
	}
	// A partition may leave later, and a file may be replaced for a later change. Both must still be noticed.
	then.partitions = t.merged(now.partitions)
	r := a.newer[t.OID]
	r.serial = l.serial
	a.newer[t.OID] = r
	return then, a.replace(ctx, t, then)
}

// doubtPartitions copies the partitioned tables, because a change may belong to a partition that no look shows yet.
func (a *applier) doubtPartitions(ctx context.Context) error {
	for _, t := range a.tables.sorted() {
		if t.Files[t.OID] != 0 {
			continue
		}
		if c := a.copies.byOID[t.OID]; c != nil {
			if err := a.copies.discard(c); err != nil {
				return err
			}
		}
		if t.isFollowed() {
			if err := a.absorb(ctx, needsCopy(t, "a partition may be new")); err != nil {
				return err
			}
		}
	}
	return nil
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
