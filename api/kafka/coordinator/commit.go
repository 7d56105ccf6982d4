package coordinator

import (
	"context"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/offsets"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/security/identity"
)

// committer is the sender of an offset commit, as the request identifies it.
type committer struct {
	group, member string
	instance      *string
	generation    int32 // the member epoch in the consumer protocol
	inTransaction bool  // the offsets take effect when the transaction commits
	byEpoch       bool  // generation may be a member epoch
}

// anonymous reports whether the sender is not a member, such as a consumer that assigns its own
// partitions.
func (c *committer) anonymous() bool { return c.generation < 0 && c.member == "" && c.instance == nil }

// requestedOffset is an offset in a commit request, before validation.
type requestedOffset struct {
	topic            string
	partition, epoch int32
	offset           int64
	metadata         *string
	code             *errcode.Code // the partition's error code in the response
}

// MaxOffsetMetadata is the maximum number of characters that a consumer can store with an offset.
const MaxOffsetMetadata = 4096

// earliestOffset is the lowest offset that a commit may contain; see checkOffset.
const earliestOffset = -2

// beginCommit validates the sender and the offsets of a commit, sets the error code of each
// partition, and returns the valid offsets. The caller must call end once they are stored; see
// groupSet.beginCommit. If the returned code is an error, it applies to all partitions and the
// commit has not begun.
func (c *Coordinator) beginCommit(ctx context.Context, by *committer, requested []requestedOffset) (valid []groupOffset, end func(), code errcode.Code) {
	if !ValidGroupID(by.group) {
		return nil, nil, errcode.InvalidGroupID
	}
	if code := c.Coordinate(ctx); code != errcode.None {
		return nil, nil, code
	}
	topics := c.o.Topics.For(ctx, identity.Consume)
	var partitions []consumergroup.Partition
	for i := range requested {
		o := &requested[i]
		t, code := topics.Find(o.topic)
		if code == errcode.None {
			partitions = append(partitions, consumergroup.Partition{Topic: t.ID, Number: o.partition})
			var good groupOffset
			if good, code = c.checkOffset(ctx, t, o); code == errcode.None {
				valid = append(valid, good)
			}
		}
		*o.code = code
	}
	end, code = c.groups.beginCommit(by, partitions)
	if code == errcode.IllegalGeneration && !c.groups.hasMembers(by.group) && c.tables.hasOffsets(by.group) {
		code = errcode.UnknownMemberID // the group exists but is empty
	}
	if code != errcode.None {
		end()
		return nil, nil, code
	}
	return valid, end, errcode.None
}

// checkOffset returns the offset to store, or the reason for rejecting it. kafkajs resets consumers
// with the offsets -1 and -2, which mean latest and earliest, as in ListOffsets.
func (c *Coordinator) checkOffset(ctx context.Context, t *topic.Topic, requested *requestedOffset) (groupOffset, errcode.Code) {
	switch {
	case !t.Has(requested.partition):
		return groupOffset{}, errcode.UnknownTopicOrPartition
	case requested.metadata != nil && utf8.RuneCountInString(*requested.metadata) > MaxOffsetMetadata:
		return groupOffset{}, errcode.OffsetMetadataTooLarge
	case requested.offset < earliestOffset, requested.metadata != nil && !utf8.ValidString(*requested.metadata):
		return groupOffset{}, errcode.InvalidRequest
	}
	o := groupOffset{
		topicPartition: topicPartition{t.Name, requested.partition},
		committed:      committed{offset: requested.offset, epoch: requested.epoch}, created: t.Table.NamedAt(),
	}
	if requested.metadata != nil {
		o.metadata = *requested.metadata
	}
	if requested.offset >= 0 {
		return o, errcode.None
	}
	at := offsets.Lookup{Topic: t, Partition: requested.partition, Millis: &requested.offset}
	c.o.Offsets.Locate(ctx, &at)
	if at.Err != nil {
		c.o.Logger.Warn("kafka: the offset of a commit cannot be looked up", "topic", t.Name, "error", at.Err)
		return o, errcode.CoordinatorNotAvailable
	}
	o.offset, o.epoch = at.Offset, c.o.Node.PartitionEpoch(t.Table.ID)
	return o, errcode.None
}

// epochCommit is the first version of OffsetCommit that members of the consumer protocol use.
const epochCommit = 9

// CommitOffsets serves an OffsetCommit request without waiting for the write. The caller must not
// read the response until the channel is closed, which happens when the offsets are durable or the
// write has failed. If the channel is nil, the request was rejected and the response is complete.
func (c *Coordinator) CommitOffsets(ctx context.Context, q *kmsg.OffsetCommitRequest) (*kmsg.OffsetCommitResponse, <-chan struct{}) {
	r := commitResponse(q, errcode.None)
	var requested []requestedOffset
	for i := range q.Topics {
		for j := range q.Topics[i].Partitions {
			p := &q.Topics[i].Partitions[j]
			requested = append(requested, requestedOffset{
				topic: q.Topics[i].Topic, partition: p.Partition, epoch: p.LeaderEpoch, offset: p.Offset, metadata: p.Metadata,
				code: &r.Topics[i].Partitions[j].ErrorCode,
			})
		}
	}
	by := &committer{group: q.Group, member: q.MemberID, instance: q.InstanceID, generation: q.Generation, byEpoch: q.Version >= epochCommit}
	valid, end, code := c.beginCommit(ctx, by, requested)
	if code != errcode.None {
		return commitResponse(q, code), nil
	}
	done := make(chan struct{})
	c.offsets.write(q.Group, valid, func(code errcode.Code) {
		defer close(done)
		end()
		if code != errcode.None {
			r.Topics = commitResponse(q, code).Topics
		}
	})
	return r, done
}

// commitResponse returns a response with code for every partition of q.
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
