package placement

import (
	"context"

	"kalamlog.dev/kalam/log"
)

// Leavers lists, for some nodes, the groups whose voters they lose without a replacement.
type Leavers map[log.NodeID]log.GroupSet

// UncheckedError refuses a command whose leavers might have the only intact copy of some data. Nothing was
// changed. The caller checks the other voters, and repeats the command with the leavers.
type UncheckedError struct{ Leavers Leavers }

func (*UncheckedError) Error() string { return "placement: the other copies have not been checked" }

// shrink is command for a change that can remove voters. checked has those that may leave, unless acceptLoss
// admits all.
func (m *Manager) shrink(ctx context.Context, checked Leavers, acceptLoss bool, modify func(*layout) error) error {
	return m.command(ctx, func(l *layout) error {
		if err := modify(l); err != nil || acceptLoss {
			return err
		}
		for node, groups := range l.leavers {
			if groups&^checked[node] != 0 {
				return &UncheckedError{Leavers: l.leavers}
			}
		}
		return nil
	})
}
