package coordinator

import (
	"context"
	"maps"
	"slices"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/admin/broker"
)

// SQL statements run on any node, so the methods in this file use the stored state of groups.

// StoredGroups returns the groups with their offsets, but without the bounds of the partitions. Like
// ConsumesOnly, it omits a group if a member of another user subscribes to a topic that may rejects.
// If may is nil, it omits none.
func (c *Coordinator) StoredGroups(user string, may func(topic string) bool) (all []broker.Group, _ error) {
	members, hidden, err := c.tables.storedMembers(user, may)
	if err != nil {
		return nil, err
	}
	ids, offsets := slices.Collect(maps.Keys(members)), map[string][]broker.Offset{}
	for stored, err := range c.tables.scanOffsets("") {
		if err != nil {
			return nil, err
		}
		id := stored.Row.Column(columnGroup).Str()
		ids, offsets[id] = append(ids, id), append(offsets[id], broker.Offset{
			Topic: stored.Row.Column(columnTopic).Str(), Partition: int32(stored.Row.Column(columnPartition).Int()),
			Offset: stored.Row.Column(columnOffset).Int(), Updated: c.tables.committedAt(&stored),
		})
	}
	slices.Sort(ids)
	for _, id := range slices.Compact(ids) {
		if !hidden[id] {
			all = append(all, broker.Group{ID: id, Members: members[id], Offsets: offsets[id]})
		}
	}
	return all, nil
}

// storedMembers counts the members of each group, and finds the groups that StoredGroups omits.
func (s *systemTables) storedMembers(user string, may func(topic string) bool) (counts map[string]int, hidden map[string]bool, _ error) {
	classic, consumer, err := s.restoreMembers()
	counts, hidden = map[string]int{}, map[string]bool{}
	for id, stored := range classic {
		g := &classicGroup{protocolType: stored.ProtocolType}
		for _, m := range stored.Members {
			counts[id]++
			hidden[id] = hidden[id] || may != nil && m.User != user && !g.subscribesWithin(&member{protocols: m.protocols()}, may)
		}
	}
	forbidden := func(t consumergroup.Topic) bool { return !may(t.Name) }
	for id, g := range consumer {
		for _, m := range g.state.Members() {
			counts[id]++
			hidden[id] = hidden[id] || may != nil && m.User != user && slices.ContainsFunc(m.Subscribed, forbidden)
		}
	}
	return counts, hidden, err
}

// ResetOffsets commits offsets for a group without members. The node must have caught up.
func (c *Coordinator) ResetOffsets(ctx context.Context, group string, offsets []broker.Offset) error {
	if err := c.requireEmpty(ctx, group, "consumer group %q has members"); err != nil {
		return err
	}
	commit := &offsetWrite{group: group}
	for _, o := range offsets {
		commit.offsets = append(commit.offsets, groupOffset{
			topicPartition: topicPartition{o.Topic, o.Partition},
			committed:      committed{offset: o.Offset, epoch: -1}, created: o.Table.NamedAt(),
		})
	}
	if err := c.offsets.storeIf(ctx, nil, []*offsetWrite{commit}); err != nil {
		return err
	}
	// A member is stored before it gets partitions, so one that joins after this check reads the new
	// offsets.
	return c.requireEmpty(ctx, group, "a member joined consumer group %q during the reset, and may overwrite the new offsets")
}

// requireEmpty returns an error with the given message if a group has members.
func (c *Coordinator) requireEmpty(ctx context.Context, group, format string) error {
	active := problem.New(problem.DependentObjects, format, group).WithHint("stop its consumers, and run the statement again")
	if c.Coordinate(ctx) == errcode.None {
		if c.groups.hasMembers(group) {
			return active
		}
		return nil
	}
	counts, _, err := c.tables.storedMembers("", nil)
	if counts[group] > 0 {
		return active
	}
	return err
}
