package pgsource

import (
	"maps"
	"slices"
	"strconv"
)

// Two descriptions of a table do not tell what has happened between them. A change is followed in place only if
// every history that could lead from one to the other has the same rows. Any other one needs a copy.

// whyCopy returns why a table that has the rows of t needs a copy to get those of next, or "" if the changes that
// the source sends and ALTER TABLE suffice. next must be from the catalog. See lostPartitions for the rest.
func (t *table) whyCopy(next *table) string {
	if why := t.whyCopyRows(next); why != "" {
		return why
	}
	kept := slices.DeleteFunc(slices.Clone(next.leaves), func(leaf *relation) bool { return !t.has(leaf) })
	if !slices.Equal(t.Key, next.Key) || t.Key != nil && slices.ContainsFunc(kept, func(leaf *relation) bool {
		key, known := t.KeyObjects[leaf.OID]
		return known && key != leaf.Key.Object
	}) {
		return "its key has changed"
	}
	rewritten := slices.ContainsFunc(kept, func(leaf *relation) bool { return t.Files[leaf.OID] != leaf.File })
	for i := range next.Columns {
		if c := &next.Columns[i]; t.lacksValuesOf(c, next, rewritten) {
			return "the values of column " + c.Name + " may have changed"
		}
	}
	return ""
}

// whyCopyRows is whyCopy for the rows that may have entered or left without a change.
func (t *table) whyCopyRows(next *table) string {
	for _, leaf := range next.leaves {
		if !t.has(leaf) && !t.isFresh(leaf, next) {
			return "it or a partition has entered its publication with rows"
		}
		if t.has(leaf) && t.Files[leaf.OID] != leaf.File && leaf.Version != t.Truncated { // it may have been unlogged in between
			return "it was rewritten"
		}
	}
	if !slices.Equal(t.Basis, next.Basis) {
		return "its publication has changed"
	}
	return ""
}

// has reports whether a relation has been one of the partitions of t all along.
func (t *table) has(leaf *relation) bool {
	return t.Files[leaf.OID] != 0 && t.Memberships[leaf.OID] == leaf.membership
}

// isFresh reports whether the source sends all rows of a new partition.
func (t *table) isFresh(leaf *relation, next *table) bool {
	if leaf.File != leaf.OID { // it may have been truncated or unlogged
		return false
	}
	for _, member := range leaf.line {
		hasBeenBelow := func(other *relation) bool { return t.has(other) && slices.Contains(other.line, member) }
		if member != leaf && (member.OID == t.OID || slices.ContainsFunc(next.leaves, hasBeenBelow)) {
			return true
		}
		if !member.Born || member.Placed != member.Attached {
			break
		}
	}
	return leaf.Empty
}

func (t *table) lacksValuesOf(c *column, next *table, rewritten bool) bool {
	old := t.columnNumbered(c.Number)
	switch {
	case c.Generated:
		return false
	case old == nil:
		hasParts := c.Fields != "" || len(c.Inner) > 0 // which may have changed since it was added
		return rewritten || hasParts || c.Number <= t.LastNumber || t.mayHaveStoodFor(c, next)
	case old.Generated, old.AsText != c.AsText, old.Fields != c.Fields, rewritten && old.Version != c.Version:
		return true
	case old.Local != c.Local && old.Type == c.Type && old.Modifier == c.Modifier, familyOf(old.Local) != familyOf(c.Local):
		return true
	}
	// Each change is checked for unknown Labels, but not for those of Inner, which may have had other names.
	return !includes(c.Labels, old.Labels) || !includes(c.LabelVersions, old.LabelVersions) || !maps.Equal(c.Inner, old.Inner)
}

// mayConfuseLabels reports whether the changes between t and next may use the name of one new label for another.
func (t *table) mayConfuseLabels(next *table) bool {
	return slices.ContainsFunc(next.Columns, func(c column) bool {
		old, unseen := t.columnNumbered(c.Number), 0
		for oid, version := range c.LabelVersions {
			if old == nil && isLater(version, c.Version) || old != nil && old.Labels[oid] == "" {
				unseen++
			}
		}
		return unseen > 1
	})
}

// isLater reports whether a version has a later transaction than another.
func isLater(version, other string) bool {
	id, _ := strconv.ParseUint(version, 10, 32)
	otherID, _ := strconv.ParseUint(other, 10, 32)
	return precedes(uint32(otherID), uint32(id))
}

// mayHaveStoodFor reports whether changes under one name may have concerned both a new column and one that is gone.
func (t *table) mayHaveStoodFor(added *column, next *table) bool {
	for number := t.LastNumber + 1; number < added.Number; number++ {
		if next.columnNumbered(number) == nil {
			return true
		}
	}
	return t.column(func(c column) bool { return !c.Generated && next.columnNumbered(c.Number) == nil }) != nil
}

func includes(all, some map[string]string) bool {
	for key, value := range some {
		if other, ok := all[key]; !ok || other != value {
			return false
		}
	}
	return true
}

// lostPartitions returns the partitions of t whose rows have left it.
func (t *table) lostPartitions(next *table) (lost []uint32) {
	for oid, membership := range t.Memberships {
		if next.Files[oid] == 0 || next.Memberships[oid] != membership {
			lost = append(lost, oid)
		}
	}
	return lost
}

// doubtBefore returns a *tableError if next has a difference that needs a copy, and that probably precedes the changes of a
// transaction. IDs do not have the order of commits, so this only avoids applying changes that a later copy would undo.
func (t *table) doubtBefore(xid uint32, next *table) error {
	truncating := t.with(t.state) // the message of that may follow
	truncating.Truncated = formatOID(xid)
	if why := t.whyCopy(next); why != "" && truncating.whyCopy(next) != "" && t.mayHaveChangedBy(xid, next) {
		return needsCopy(t, why)
	}
	return nil
}

func (t *table) mayHaveChangedBy(xid uint32, next *table) bool {
	var versions []string
	for _, c := range next.Columns {
		if old := t.columnNumbered(c.Number); old == nil || old.Version != c.Version {
			versions = append(versions, c.Version)
		}
	}
	for _, leaf := range next.leaves {
		if t.Files[leaf.OID] != leaf.File && leaf.Version != t.Truncated {
			versions = append(versions, leaf.Version)
		}
		if t.KeyObjects[leaf.OID] != leaf.Key.Object {
			versions = append(versions, leaf.Key.Version)
		}
	}
	return slices.ContainsFunc(versions, func(version string) bool {
		id, err := strconv.ParseUint(version, 10, 32)
		return err != nil || !precedes(xid, uint32(id))
	})
}
