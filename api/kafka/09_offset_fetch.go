package kafka

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

func (s *Server) offsetFetchKey() (apiKey, error) {
	return newKey(keySpec{
		name: "OffsetFetch", min: 1, max: 9,
		layout: "v0-7:str v0-7:(str [i32]) v8:(str v9:nstr v9:i32 (str [i32])) v7:bool",
	}, kmsg.NewPtrOffsetFetchRequest, s.serveOffsetFetch)
}

// severalGroups is the version from which on a request asks for several groups.
const severalGroups = 8

func (s *Server) serveOffsetFetch(ctx context.Context, _ *peer, q *kmsg.OffsetFetchRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrOffsetFetchResponse()
	if q.Version >= severalGroups {
		for i := range q.Groups {
			r.Groups = append(r.Groups, s.fetchGroupOffsets(ctx, &q.Groups[i], q.RequireStable))
		}
		return r, nil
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
	answer := s.fetchGroupOffsets(ctx, &g, q.RequireStable)
	r.ErrorCode = answer.ErrorCode
	r.Topics = oneGroupTopics(answer.Topics)
	return r, nil
}

// oneGroupTopics gives topics the form of versions below 8.
func oneGroupTopics(topics []kmsg.OffsetFetchResponseGroupTopic) []kmsg.OffsetFetchResponseTopic {
	converted := make([]kmsg.OffsetFetchResponseTopic, 0, len(topics))
	for i := range topics {
		t := kmsg.NewOffsetFetchResponseTopic()
		t.Topic = topics[i].Topic
		for j := range topics[i].Partitions {
			from := &topics[i].Partitions[j]
			p := kmsg.NewOffsetFetchResponseTopicPartition()
			p.Partition, p.Offset, p.LeaderEpoch = from.Partition, from.Offset, from.LeaderEpoch
			p.Metadata, p.ErrorCode = from.Metadata, from.ErrorCode
			t.Partitions = append(t.Partitions, p)
		}
		converted = append(converted, t)
	}
	return converted
}

// fetchGroupOffsets answers for one group: for the partitions asked for, or, without a list, for
// all that have an offset. Who wants stable ones is not told those that a transaction may replace.
func (s *Server) fetchGroupOffsets(ctx context.Context, q *kmsg.OffsetFetchRequestGroup, stable bool) kmsg.OffsetFetchResponseGroup {
	r := kmsg.NewOffsetFetchResponseGroup()
	r.Group = q.Group
	var stored storedOffsets
	stored, r.ErrorCode = s.currentOffsets(ctx, q.Group, stable)
	if r.ErrorCode == errcode.None && q.MemberEpoch >= 0 {
		r.ErrorCode = s.groups.mayFetch(q.Group, q.MemberID)
	}
	if r.ErrorCode == errcode.None && q.Topics == nil {
		r.Topics = allOffsets(stored)
		return r
	}
	topics := s.currentTopics()
	for i := range q.Topics {
		t := kmsg.NewOffsetFetchResponseGroupTopic()
		t.Topic = q.Topics[i].Topic
		name := topics.canonical(t.Topic)
		for _, number := range q.Topics[i].Partitions {
			p := stored.response(name, number)
			if r.ErrorCode != errcode.None {
				// version 1 has no other place for it, and no offset would read as none committed
				p.ErrorCode = r.ErrorCode
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}

// currentOffsets reads a group's offsets, none older than a commit that was acknowledged before. A
// coordinator that was deposed and does not know it yet has not heard of its successor's commits:
// it cannot catch up. With stable, partitions that have an offset pending are marked.
func (s *Server) currentOffsets(ctx context.Context, group string, stable bool) (storedOffsets, errcode.Code) {
	if !validGroupID(group) {
		return nil, errcode.InvalidGroupID
	}
	if code := s.coordinate(ctx); code != errcode.None {
		return nil, code
	}
	if s.catchUp(ctx) != errcode.None {
		return nil, errcode.CoordinatorNotAvailable
	}
	// Pending ones come first: if their transaction ends meanwhile, its offsets are those read next.
	var pending map[topicPartition]struct{}
	var err error
	if stable {
		pending, err = s.unstable(group)
	}
	stored, failed := s.groupOffsets(group)
	if err = errors.Join(err, failed); err != nil {
		s.o.Logger.Error("kafka: committed offsets cannot be read", "group", group, "error", err)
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
