package placement

import (
	"context"
	"maps"

	"kalamlog.dev/kalam/log"
)

// Leavers lists, for some nodes, the groups whose replicas they lose without a replacement.
type Leavers map[log.NodeID]log.GroupSet

// Check describes a check of the replicas that remain after a command. It is void once the assignment of one of
// its groups has changed, because another command may have removed the replica that was found intact.
type Check struct {
	Leavers  Leavers
	versions map[log.GroupID]uint64
}

// UncheckedError refuses a command whose leavers might have the only intact copy of some data. Nothing was
// changed. The caller makes the check, and repeats the command with it.
type UncheckedError struct{ Check }

func (*UncheckedError) Error() string { return "placement: the other copies have not been checked" }

// shrink is command for a change that can remove replicas. They need a check, unless acceptLoss is set.
func (m *Manager) shrink(ctx context.Context, checked Check, acceptLoss bool, modify func(*layout) error) error {
	return m.command(ctx, func(l *layout) error {
		if err := modify(l); err != nil || acceptLoss || l.shrunk == 0 {
			return err
		}
		if needed := l.check(); !maps.Equal(needed.Leavers, checked.Leavers) || !maps.Equal(needed.versions, checked.versions) {
			return &UncheckedError{needed}
		}
		return nil
	})
}

// check returns the Check that the removals in l need. The replicas that were leaving already count as leavers.
func (l *layout) check() Check {
	c := Check{Leavers: Leavers{}, versions: map[log.GroupID]uint64{}}
	for g := range l.shrunk.All() {
		c.versions[g] = l.placed[g].Version
		for _, r := range l.placed[g].Replicas {
			if r.State == log.Leaving {
				c.Leavers[r.Node()] = c.Leavers[r.Node()].With(g)
			}
		}
	}
	return c
}
