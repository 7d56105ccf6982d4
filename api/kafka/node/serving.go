package node

import "kalamlog.dev/kalam/log"

// The log reports the offset 0 for a partition whose Raft group this node does not serve, and a group can
// leave during a read. A result therefore counts only if the group was served before and after it was read.

// Serving describes the groups that this node served at some time.
type Serving struct {
	n       *Node
	changed <-chan struct{}
	groups  log.GroupSet
}

// Serving must be called before the reads that Serving.Has confirms.
func (n *Node) Serving() Serving {
	p := n.o.Log.Placement()
	return Serving{n: n, changed: p.Changed(), groups: p.Served()}
}

// Changed returns a channel that is closed when s is outdated.
func (s Serving) Changed() <-chan struct{} { return s.changed }

// Has reports whether this node has served a table without interruption. It is false for all tables in
// placed groups once s is outdated.
func (s Serving) Has(table log.TableID) bool {
	g := s.n.GroupOf(table)
	if !s.n.Placed().Has(g) {
		return true
	}
	served := s.groups.Has(g) && s.n.Serves(table)
	select {
	case <-s.changed:
		return false
	default:
		return served
	}
}

// GroupOf returns the Raft group of a table.
func (n *Node) GroupOf(table log.TableID) log.GroupID {
	return n.o.Log.GroupOf(log.Partition{Table: table})
}

// Placed returns the Raft groups that live on some of the nodes.
func (n *Node) Placed() log.GroupSet { return n.o.Log.Placement().Placed() }

// Serves reports whether this node can read and write the partitions of a table now.
func (n *Node) Serves(table log.TableID) bool {
	return !(n.Placed() &^ n.o.Log.Placement().Served()).Has(n.GroupOf(table))
}

// WhileServed calls read until this node has served a table throughout the call, and returns its error. It
// returns the error of log.Elsewhere if the table is not served.
func (n *Node) WhileServed(table log.TableID, read func() error) error {
	for {
		s := n.Serving()
		if !n.Serves(table) {
			return log.Elsewhere(log.GroupSet(0).With(n.GroupOf(table)))
		}
		if err := read(); s.Has(table) {
			return err
		}
	}
}

// IsElsewhere reports whether err says that this node does not serve a group.
func IsElsewhere(err error) bool {
	_, elsewhere := log.GroupsElsewhere(err)
	return elsewhere
}
