package lock

import (
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

const firstGroup log.GroupID = 1

// OnGroup returns a claim on the serializable commits of a Raft group.
func OnGroup(g log.GroupID, m Mode) Claim { return OnKey(fmt.Sprintf("serializable/%d", g), m) }

// home returns the group whose leader has the lock of c.
func (c Claim) home(l Log) log.GroupID {
	if g, ok := c.ownGroup(l); ok {
		return g
	}
	return firstGroup
}

// ownGroup returns the group of a claim that protects only that group and the catalog. The keys of OnGroup
// and of sequences end with it.
func (c Claim) ownGroup(l Log) (log.GroupID, bool) {
	switch t := c.Partition.Table; {
	case t >= catalog.FirstUserTable:
		return l.GroupOf(c.Partition), true
	case t == catalog.SystemSequences || c.Partition.ID == advisoryPartition:
		return catalog.GroupSuffix(c.Key)
	}
	return 0, false
}

// protectedBy reduces the position of a grant to the catalog and the groups of its claims, so that a
// group in which this node lags does not delay the locks of others. Any other lock can protect anything.
func protectedBy(l Log, claims []Claim, at log.Position) log.Position {
	if at.LastGroup() <= 1 {
		return at
	}
	groups := log.CatalogGroup
	for _, c := range claims {
		g, ok := c.ownGroup(l)
		if !ok {
			return at
		}
		groups = groups.With(g)
	}
	return groups.Of(at)
}

// receivesGuards reports whether the server of c tells this node when its table is in use.
func (m *Manager) receivesGuards(c Claim) bool {
	o := m.options.Load()
	return o == nil || o.Serves(o.Log.Node(), c.home(o.Log))
}
