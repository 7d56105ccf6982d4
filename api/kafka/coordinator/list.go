package coordinator

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
)

// consumerProtocol is the protocol type of consumers. It is also reported for a group that has only
// offsets.
const consumerProtocol = "consumer"

// The group types, which identify the protocol that a group uses.
const (
	classicType  = "classic"
	consumerType = "consumer"
)

// List returns the groups that have members or committed offsets, by ID. The caller must call
// Coordinate first.
func (c *Coordinator) List() (map[string]kmsg.ListGroupsResponseGroup, error) {
	groups := make(map[string]kmsg.ListGroupsResponseGroup)
	ids, err := c.GroupsWithOffsets()
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		g := kmsg.NewListGroupsResponseGroup()
		g.Group, g.ProtocolType, g.GroupState, g.GroupType = id, consumerProtocol, string(groupEmpty), classicType
		groups[id] = g
	}
	for _, live := range c.groups.list() {
		g := kmsg.NewListGroupsResponseGroup()
		live.do(func(live *classicGroup) {
			g.Group, g.ProtocolType, g.GroupState, g.GroupType = live.id, live.protocolType, string(live.state), classicType
		})
		if g.Group != "" {
			groups[g.Group] = g
		}
	}
	for _, live := range c.groups.listConsumerGroups() {
		live.do(func(state *consumergroup.Group) {
			if state.Expire(c.o.Clock.Now()); !state.Empty() {
				groups[live.id] = kmsg.ListGroupsResponseGroup{
					Group: live.id, ProtocolType: consumerProtocol, GroupState: state.State(), GroupType: consumerType,
				}
			}
		})
	}
	return groups, nil
}
