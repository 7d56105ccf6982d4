package coordinator

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// FetchOffsets serves an OffsetFetch request for one group. It returns the offsets of the requested
// partitions or, if q lists no topics, all offsets. If stable is set, it withholds offsets that an
// ongoing transaction may replace.
func (c *Coordinator) FetchOffsets(ctx context.Context, q *kmsg.OffsetFetchRequestGroup, stable bool) kmsg.OffsetFetchResponseGroup {
	r := kmsg.NewOffsetFetchResponseGroup()
	r.Group = q.Group
	var stored storedOffsets
	stored, r.ErrorCode = c.currentOffsets(ctx, q.Group, stable)
	if r.ErrorCode == errcode.None && q.MemberEpoch >= 0 {
		r.ErrorCode = c.groups.checkFetch(q.Group, q.MemberID)
	}
	if r.ErrorCode == errcode.None && q.Topics == nil {
		r.Topics = allOffsets(stored)
		return r
	}
	topics := c.o.Topics.Current()
	for i := range q.Topics {
		t := kmsg.NewOffsetFetchResponseGroupTopic()
		t.Topic = q.Topics[i].Topic
		name := canonicalName(topics, t.Topic)
		for _, number := range q.Topics[i].Partitions {
			p := stored.response(name, number)
			if r.ErrorCode != errcode.None {
				// Version 1 has no top-level error, and the client would read "no offset
				// committed".
				p.ErrorCode = r.ErrorCode
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}

// currentOffsets reads a group's offsets, including every commit that has been acknowledged. A
// deposed coordinator that has not noticed yet lacks its successor's commits, but it cannot catch
// up and therefore fails. If stable is set, partitions with a pending offset are marked as
// unstable.
func (c *Coordinator) currentOffsets(ctx context.Context, group string, stable bool) (storedOffsets, errcode.Code) {
	if !ValidGroupID(group) {
		return nil, errcode.InvalidGroupID
	}
	if code := c.Coordinate(ctx); code != errcode.None {
		return nil, code
	}
	if c.o.Node.CatchUp(ctx) != errcode.None {
		return nil, errcode.CoordinatorNotAvailable
	}
	// Read the pending offsets first. If their transaction ends in between, the second read sees
	// its offsets.
	var pending map[topicPartition]struct{}
	var err error
	if stable {
		pending, err = c.tables.pendingPartitions(group)
	}
	stored, failed := c.groupOffsets(group)
	if err = errors.Join(err, failed); err != nil {
		c.o.Logger.Error("kafka: committed offsets cannot be read", "group", group, "error", err)
		return nil, errcode.CoordinatorNotAvailable
	}
	for at := range pending {
		stored[at] = committed{offset: -1, epoch: -1, unstable: true}
	}
	return stored, errcode.None
}

func allOffsets(stored storedOffsets) []kmsg.OffsetFetchResponseGroupTopic {
	var topics []kmsg.OffsetFetchResponseGroupTopic
	for _, at := range stored.sorted() {
		if n := len(topics); n == 0 || topics[n-1].Topic != at.topic {
			t := kmsg.NewOffsetFetchResponseGroupTopic()
			t.Topic = at.topic
			topics = append(topics, t)
		}
		last := &topics[len(topics)-1]
		last.Partitions = append(last.Partitions, stored.response(at.topic, at.partition))
	}
	return topics
}

// severalGroups is the version from which on a request asks for several groups.
const severalGroups = 8

// OffsetFetch returns the committed offsets of one or, in newer versions, several groups.
func (c *Coordinator) OffsetFetch(ctx context.Context, q *kmsg.OffsetFetchRequest) *kmsg.OffsetFetchResponse {
	r := kmsg.NewPtrOffsetFetchResponse()
	if q.Version >= severalGroups {
		for i := range q.Groups {
			r.Groups = append(r.Groups, c.FetchOffsets(ctx, &q.Groups[i], q.RequireStable))
		}
		return r
	}
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = q.Group
	for i := range q.Topics {
		t := kmsg.NewOffsetFetchRequestGroupTopic()
		t.Topic, t.Partitions = q.Topics[i].Topic, q.Topics[i].Partitions
		g.Topics = append(g.Topics, t)
	}
	if q.Topics != nil && g.Topics == nil {
		g.Topics = []kmsg.OffsetFetchRequestGroupTopic{}
	}
	answer := c.FetchOffsets(ctx, &g, q.RequireStable)
	r.ErrorCode = answer.ErrorCode
	r.Topics = oneGroupTopics(answer.Topics)
	return r
}

// oneGroupTopics gives topics the form of versions below 8.
func oneGroupTopics(topics []kmsg.OffsetFetchResponseGroupTopic) []kmsg.OffsetFetchResponseTopic {
	converted := make([]kmsg.OffsetFetchResponseTopic, 0, len(topics))
	for i := range topics {
		t := kmsg.NewOffsetFetchResponseTopic()
		t.Topic = topics[i].Topic
		for _, p := range topics[i].Partitions {
			t.Partitions = append(t.Partitions, kmsg.OffsetFetchResponseTopicPartition(p))
		}
		converted = append(converted, t)
	}
	return converted
}
