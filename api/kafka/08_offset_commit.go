package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// Version 9 is that of the newer group protocol: the generation is the member's epoch there.
func (s *Server) offsetCommitKey() (apiKey, error) {
	return newKey(keySpec{
		name: "OffsetCommit", min: 2, max: 9,
		layout: "str v1:i32 v1:str v7:nstr v2-4:i64 (str (i32 i64 v1-1:i64 v6:i32 nstr))",
	}, kmsg.NewPtrOffsetCommitRequest, s.serveOffsetCommit)
}

// epochCommit is the version from which on members of the newer group protocol commit.
const epochCommit = 9

// offsetCommitCode is the key whose requests a connection has several of in progress.
const offsetCommitCode = 8

// serveOffsetCommit answers when the offsets are as durable as any write.
func (s *Server) serveOffsetCommit(ctx context.Context, _ *peer, q *kmsg.OffsetCommitRequest) (kmsg.Response, error) {
	r := commitResponse(q, errcode.None)
	var offered []offeredOffset
	for i := range q.Topics {
		for j := range q.Topics[i].Partitions {
			p := &q.Topics[i].Partitions[j]
			offered = append(offered, offeredOffset{
				topic: q.Topics[i].Topic, partition: p.Partition, epoch: p.LeaderEpoch, offset: p.Offset, metadata: p.Metadata,
				code: &r.Topics[i].Partitions[j].ErrorCode,
			})
		}
	}
	by := &committer{group: q.Group, member: q.MemberID, instance: q.InstanceID, generation: q.Generation, byEpoch: q.Version >= epochCommit}
	offsets, end, code := s.beginCommit(ctx, by, offered)
	if code != errcode.None {
		return commitResponse(q, code), nil
	}
	done := make(chan struct{})
	s.offsets.write(q.Group, offsets, func(code errcode.Code) {
		defer close(done)
		end()
		if code != errcode.None {
			r.Topics = commitResponse(q, code).Topics
		}
	})
	return &promise{Response: r, done: done}, nil
}

// commitResponse answers every partition of q with the code.
func commitResponse(q *kmsg.OffsetCommitRequest, code errcode.Code) *kmsg.OffsetCommitResponse {
	r := kmsg.NewPtrOffsetCommitResponse()
	for i := range q.Topics {
		t := kmsg.NewOffsetCommitResponseTopic()
		t.Topic = q.Topics[i].Topic
		for j := range q.Topics[i].Partitions {
			p := kmsg.NewOffsetCommitResponseTopicPartition()
			p.Partition, p.ErrorCode = q.Topics[i].Partitions[j].Partition, code
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}
