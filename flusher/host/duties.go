package host

import (
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
)

// Leaders tells which Raft groups a node leads.
type Leaders interface {
	LeadsGroup(log.GroupID) bool
	// Spreads reports whether the leaders of all groups maintain tables. Earlier releases expect the
	// first group's leader to do so alone.
	Spreads() bool
}

// Duties assigns the flushes, compactions and retention of each table to the leader of its Raft group.
// The first group's leader has the system tables and the dropped tables. It has all tables during a
// purge, which coordinates jobs of several groups. The leader of a placed group, however, always has
// everything in that group. A change of duties is like a change of the leader: two nodes
// may both work on a table for a moment, and one of their commits is rejected.
type Duties struct {
	node    *Node
	catalog *catalog.Catalog // nil: there are no leaders of other groups
	spread  bool             // among the leaders of the groups that are not placed
}

// Duties returns the current assignment.
func (n *Node) Duties() Duties {
	d := Duties{node: n}
	if n.Leaders == nil || !n.Leaders.Spreads() {
		return d
	}
	d.catalog = n.State.Catalog()
	d.spread, _ = Read(n, func(v *materializer.View) (bool, error) { // no job can run after an error
		for _, err := range v.Scan(v.Catalog().TableByID(catalog.SystemPurges), 0, storage.Range{}) {
			return false, err
		}
		return true, nil
	})
	return d
}

// Group returns the group whose leader maintains a table.
func (d Duties) Group(id log.TableID) log.GroupID {
	if d.catalog == nil {
		return 1
	}
	if g := d.catalog.GroupOf(log.Partition{Table: id}); d.catalog.Placed().Has(g) || d.spread && d.catalog.TableByID(id) != nil {
		return g
	}
	return 1
}

// Has reports whether this node maintains a table.
func (d Duties) Has(id log.TableID) bool { return d.leads(d.Group(id)) }

func (d Duties) leads(g log.GroupID) bool {
	if g > 1 {
		return d.node.Leaders.LeadsGroup(g) && d.catalog.Served().Has(g)
	}
	return d.node.Leads()
}

// Kept returns the groups whose dropped tables and partitions of system tables this node maintains.
func (d Duties) Kept() (kept log.GroupSet) {
	placed := d.node.State.Catalog().Placed()
	if d.node.Leads() {
		kept = ^placed
	}
	for g := range placed.All() {
		if d.catalog != nil && d.leads(g) {
			kept = kept.With(g)
		}
	}
	return kept
}

// Any reports whether this node may have to maintain any table.
func (d Duties) Any() bool {
	for g := log.GroupID(2); d.spread && int(g) <= d.catalog.Groups(); g++ {
		if d.leads(g) {
			return true
		}
	}
	return d.Kept() != 0
}

// HasMoved reports whether work has failed because this node no longer serves its group. That needs no
// warning, because the group's leader repeats the work.
func HasMoved(err error) bool {
	_, elsewhere := log.GroupsElsewhere(err)
	return elsewhere
}
