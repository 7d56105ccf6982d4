package coordinator

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// Delete serves a DeleteGroups request for one group. It removes the offsets of a group that has no
// members.
func (c *Coordinator) Delete(ctx context.Context, id string) errcode.Code {
	if !ValidGroupID(id) {
		return errcode.InvalidGroupID
	}
	if code := c.Coordinate(ctx); code != errcode.None {
		return code
	}
	if c.o.Node.CatchUp(ctx) != errcode.None { // offsets may have been committed on another node
		return errcode.CoordinatorNotAvailable
	}
	if code := c.expireMembers(ctx, id); code != errcode.None {
		return code
	}
	if c.groups.hasMembers(id) {
		return errcode.NonEmptyGroup
	}
	removed, err := c.removeOffsets(ctx, id, func(topicPartition) bool { return true })
	if err == nil && removed == 0 {
		return errcode.GroupIDNotFound
	}
	return c.writeCode(id, err)
}

// DeleteOffsets serves an OffsetDelete request. It removes a group's offsets in topics to which no
// member subscribes.
func (c *Coordinator) DeleteOffsets(ctx context.Context, q *kmsg.OffsetDeleteRequest) *kmsg.OffsetDeleteResponse {
	r := kmsg.NewPtrOffsetDeleteResponse()
	stored, code := c.currentOffsets(ctx, q.Group, false)
	if code == errcode.None {
		code = c.expireMembers(ctx, q.Group)
	}
	if code == errcode.None && len(stored) == 0 && !c.groups.hasMembers(q.Group) {
		code = errcode.GroupIDNotFound
	}
	if r.ErrorCode = code; code != errcode.None {
		return r
	}
	topics := c.o.Topics.For(ctx, identity.Consume)
	removed := make(map[topicPartition]struct{})
	for i := range q.Topics {
		t := kmsg.NewOffsetDeleteResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.Find(t.Topic)
		if code == errcode.None && c.groups.subscribes(q.Group, func(name string) bool { return canonicalName(topics.Set, name) == found.Name }) {
			code = errcode.GroupSubscribedToTopic
		}
		for _, asked := range q.Topics[i].Partitions {
			p := kmsg.NewOffsetDeleteResponseTopicPartition()
			p.Partition, p.ErrorCode = asked.Partition, code
			t.Partitions = append(t.Partitions, p)
			if code == errcode.None {
				removed[topicPartition{found.Name, p.Partition}] = struct{}{}
			}
		}
		r.Topics = append(r.Topics, t)
	}
	_, err := c.removeOffsets(ctx, q.Group, func(at topicPartition) bool {
		_, ok := removed[at]
		return ok
	})
	if r.ErrorCode = c.writeCode(q.Group, err); r.ErrorCode != errcode.None {
		r.Topics = nil
	}
	return r
}

// removeOffsets removes the committed and pending offsets of a group for which the filter returns
// true, and returns their number.
func (c *Coordinator) removeOffsets(ctx context.Context, group string, filter func(topicPartition) bool) (int, error) {
	mutations, err := c.fence()
	if err != nil {
		return 0, fmt.Errorf("make the condition of a removal: %w", err)
	}
	fences := len(mutations)
	for _, from := range []struct {
		table            *catalog.Table
		topic, partition int // column positions
	}{{c.tables.groupsTable(), columnTopic, columnPartition}, {c.tables.pendingTable(), pendingTopic, pendingPartition}} {
		for row, err := range c.tables.scanSystem(from.table.ID, datum.TextOf(group)) {
			if err != nil {
				return 0, err
			}
			if !filter(topicPartition{row.Row.Column(from.topic).Str(), int32(row.Row.Column(from.partition).Int())}) {
				continue
			}
			mutations = append(mutations, mutation.Mutation{
				Op: mutation.Remove, Partition: log.Partition{Table: from.table.ID}, Schema: from.table.Schema().Version,
				Key: row.Key, Version: mutation.AnyVersion, Miss: mutation.Skip,
			})
		}
	}
	if len(mutations) == fences {
		return 0, nil
	}
	return len(mutations) - fences, c.write(ctx, mutations, log.ProposeOptions{FreesSpace: true})
}
