package catalog

import (
	"bytes"
	"fmt"
	"slices"
)

// A definition states facts about a table's rows: that the table is filled, that an index is built,
// or that a constraint was validated. They hold on a node only once the table's Raft group has
// applied a copy of the definition, because the copy follows those rows in the group's log.

// hasBuilt reports whether t, which may be nil, lists an index as ready.
func (t *Table) hasBuilt(ix *Index) bool {
	return t != nil && slices.ContainsFunc(t.Indexes, func(o *Index) bool { return o.ID == ix.ID && o.Ready })
}

// AwaitsRows reports whether this node may lack rows with which CREATE TABLE AS has filled t. Such a
// table is not found by name.
func (t *Table) AwaitsRows() bool { return t.awaitsRows }

// markLagging returns t with marks on what readers cannot use yet. copied is the definition in the
// table's Raft group, or nil.
func markLagging(t *Table, copied *Table) *Table {
	lags := func(ix *Index) bool { return ix.Ready && !copied.hasBuilt(ix) }
	// Without a copy, any earlier revision may have been the hidden one.
	wasHidden := copied == nil && t.Revision > 0 || copied != nil && copied.FilledBy != 0 && !copied.IsSealed()
	awaitsRows := wasHidden && t.FilledBy == 0 && t.Topic == nil
	keysLag := slices.ContainsFunc(t.Keys, copied.lacksKey)
	if !awaitsRows && !keysLag && !slices.ContainsFunc(t.Indexes, lags) {
		return t
	}
	next := *t
	next.awaitsRows, next.keysLag = awaitsRows, keysLag
	next.Indexes = make([]*Index, len(t.Indexes))
	for i, ix := range t.Indexes {
		marked := *ix
		marked.lagging = lags(ix)
		next.Indexes[i] = &marked
	}
	return &next
}

// LaggingTable is a table whose Raft group has not applied its current definition.
type LaggingTable struct {
	Table  *Table
	Copied *Table // the definition in its group, or nil if there is none and therefore no rows
}

// Invalidate returns a definition that is correct if the group never catches up, and a description
// of each change that this required.
func (l LaggingTable) Invalidate() (_ *Table, changes []string) {
	next := *l.Table
	next.Indexes, next.Checks = slices.Clone(next.Indexes), slices.Clone(next.Checks)
	for i, ix := range next.Indexes {
		if ix.Ready && !l.Copied.hasBuilt(ix) {
			unbuilt := *ix
			unbuilt.Ready = false
			next.Indexes[i] = &unbuilt
			changes = append(changes, fmt.Sprintf("index %q will be rebuilt", ix.Name))
		}
	}
	for i, k := range next.Checks {
		proves := func(o Constraint) bool { return !o.Unproven && bytes.Equal(o.Expr, k.Expr) }
		if !k.Unproven && l.Copied != nil && !slices.ContainsFunc(l.Copied.Checks, proves) {
			next.Checks[i].Unproven = true
			changes = append(changes, fmt.Sprintf("constraint %q is NOT VALID until you validate it", k.Name))
		}
	}
	next.Keys = slices.DeleteFunc(slices.Clone(next.Keys), func(k *Key) bool {
		// A table without a copy has no rows, but the unique key that it references may be removed.
		lost := l.Copied.lacksKey(k) && (l.Copied != nil || !k.IsUnique() && k.References.Key != 0)
		if lost {
			changes = append(changes, fmt.Sprintf("constraint %q is removed; add it again", k.Name))
		}
		return lost
	})
	return &next, changes
}
