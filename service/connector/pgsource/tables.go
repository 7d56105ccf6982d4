package pgsource

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/query/define/connectordef"
	"kalamlog.dev/kalam/service/connector"
)

// tables has the tables of a subscription by OID.
type tables map[uint32]*table

// sorted returns the tables in the order of their creation.
func (all tables) sorted() (list []*table) {
	for _, oid := range slices.Sorted(maps.Keys(all)) {
		list = append(list, all[oid])
	}
	return list
}

// add adds a table, unless another one is followed by the same table in Kalam.
func (all tables) add(t *table) error {
	if other := all.following(t.Local); other != nil {
		return connector.Stopf("cannot follow table %s, because %s is followed under its name", t, other).
			WithHint("rename the table in Kalam, and run ALTER SUBSCRIPTION ... ENABLE")
	}
	all[t.OID] = t
	return nil
}

// following returns the table that a table in Kalam follows, or nil.
func (all tables) following(local log.TableID) *table {
	for _, t := range all {
		if t.Local == local {
			return t
		}
	}
	return nil
}

// receiving returns the table that gets the changes of a relation, or nil.
func (all tables) receiving(oid uint32) *table {
	for _, t := range all {
		if t.OID != oid && slices.Contains(t.Senders, oid) { // it may have been a table of its own until now
			return t
		}
	}
	return all[oid]
}

// areFollowed reports whether no table is set aside.
func (all tables) areFollowed() bool {
	for _, t := range all {
		if !t.isFollowed() {
			return false
		}
	}
	return true
}

// arePending reports whether tables are being copied, and none is followed.
func (all tables) arePending() (pending bool) {
	for _, t := range all {
		if t.isFollowed() {
			return false
		}
		pending = pending || t.Fault == nil
	}
	return pending
}

// predecessor returns the table whose place t takes, because t is new or renamed and has its name. That is one
// of all or of left, or nil.
func (all tables) predecessor(t *table, left []*table) *table {
	own := all[t.OID]
	if t.unseen || own != nil && own.Origin == t.sourceName() {
		return nil
	}
	for _, other := range slices.Concat(all.sorted(), left) {
		if other.Origin == t.sourceName() || own == nil && other.OID == t.OID {
			return other
		}
	}
	return nil
}

// regroups reports whether next needs other tables in Kalam than all.
func (all tables) regroups(next tables, left []*table) bool {
	return len(all) != len(next) || slices.ContainsFunc(next.sorted(), func(t *table) bool { return all[t.OID] == nil || all.predecessor(t, left) != nil })
}

const (
	tablePrefix = connectordef.TablePrefix
	leftPrefix  = "left/"
)

func itemOf(c *connector.Connector, t *table) connectordef.Item {
	if t.Left != "" {
		return connectordef.Item{Connector: c.ID, Name: fmt.Sprint(leftPrefix, uint64(t.Local))}
	}
	return connectordef.Item{Connector: c.ID, Name: fmt.Sprint(tablePrefix, t.OID)}
}

// loadTables returns the stored tables of a subscription, and those that have left it.
func loadTables(m *materializer.Materializer, c *connector.Connector) (all tables, left []*table, _ error) {
	v, err := m.View()
	if err != nil {
		return nil, nil, err
	}
	defer v.Close()
	all = tables{}
	for item, err := range connectordef.Items(v) {
		t := new(table)
		if err == nil && (item.Connector != c.ID || !strings.HasPrefix(item.Name, tablePrefix) && !strings.HasPrefix(item.Name, leftPrefix)) {
			continue
		}
		if err = cmp.Or(err, item.Read(v, t)); err != nil {
			return nil, nil, err
		}
		if t.Left != "" {
			left = append(left, t)
		} else {
			all[t.OID] = t
		}
	}
	return all, left, nil
}
