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
// purge, which coordinates jobs of several groups. A change of duties is like a change of the leader:
// two nodes may both work on a table for a moment, and one of their commits is rejected.
type Duties struct {
	node    *Node
	catalog *catalog.Catalog // nil: the first group's leader has all tables
}

// Duties returns the current assignment.
func (n *Node) Duties() Duties {
	d := Duties{node: n}
	if n.Leaders == nil || !n.Leaders.Spreads() {
		return d
	}
	d.catalog, _ = Read(n, func(v *materializer.View) (*catalog.Catalog, error) { // no job can run after an error
		for _, err := range v.Scan(v.Catalog().TableByID(catalog.SystemPurges), 0, storage.Range{}) {
			return nil, err
		}
		return v.Catalog(), nil
	})
	return d
}

// Group returns the group whose leader maintains a table.
func (d Duties) Group(id log.TableID) log.GroupID {
	if d.catalog == nil || d.catalog.TableByID(id) == nil {
		return 1
	}
	return d.catalog.GroupOf(log.Partition{Table: id})
}

// Has reports whether this node maintains a table.
func (d Duties) Has(id log.TableID) bool {
	if g := d.Group(id); g > 1 {
		return d.node.Leaders.LeadsGroup(g)
	}
	return d.node.Leads()
}

// Any reports whether this node may have to maintain any table.
func (d Duties) Any() bool {
	if d.catalog != nil {
		for g := log.GroupID(2); int(g) <= d.catalog.Groups(); g++ {
			if d.node.Leaders.LeadsGroup(g) {
				return true
			}
		}
	}
	return d.node.Leads()
}
