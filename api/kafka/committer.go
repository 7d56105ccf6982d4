package kafka

import (
	"context"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/consumergroup"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/identity"
)

// committer is whom a commit of offsets says it is from.
type committer struct {
	group, member string
	instance      *string
	generation    int32 // the member's epoch in the newer protocol
	inTransaction bool  // the offsets count when the transaction commits
	byEpoch       bool  // the generation may be an epoch
}

// anonymous reports whether the sender is no member, as a consumer that chooses its partitions
// itself.
func (c *committer) anonymous() bool { return c.generation < 0 && c.member == "" && c.instance == nil }

// offeredOffset is an offset as a request has it.
type offeredOffset struct {
	topic            string
	partition, epoch int32
	offset           int64
	metadata         *string
	code             *errcode.Code // the partition's in the response
}

// maxOffsetMetadata is how many characters a consumer may store beside an offset.
const maxOffsetMetadata = 4096

// beginCommit checks who commits what, enters the code of each partition, and returns the offsets
// that are good. end has to be called once they are stored, see coordinator.beginCommit. The code
// that it returns is for all partitions, and nothing begins then.
func (s *Server) beginCommit(ctx context.Context, by *committer, offered []offeredOffset) (offsets []groupOffset, end func(), code errcode.Code) {
	if !validGroupID(by.group) {
		return nil, nil, errcode.InvalidGroupID
	}
	if code := s.coordinate(ctx); code != errcode.None {
		return nil, nil, code
	}
	topics := s.topicsFor(ctx, identity.Consume)
	var partitions []consumergroup.Partition
	for i := range offered {
		o := &offered[i]
		t, code := topics.find(o.topic)
		if code == errcode.None {
			partitions = append(partitions, consumergroup.Partition{Topic: t.id, Number: o.partition})
			var good groupOffset
			if good, code = s.check(t, o); code == errcode.None {
				offsets = append(offsets, good)
			}
		}
		*o.code = code
	}
	end, code = s.groups.beginCommit(by, partitions)
	if code == errcode.IllegalGeneration && !s.groups.occupied(by.group) && s.hasOffsets(by.group) {
		code = errcode.UnknownMemberID // the group exists, and is empty
	}
	if code != errcode.None {
		end()
		return nil, nil, code
	}
	return offsets, end, errcode.None
}

// check returns what is to be stored for an offset, or why nothing is. Consumers of kafkajs are reset
// with the offsets -1 and -2, which mean the latest and the earliest one, as in ListOffsets.
func (s *Server) check(t *topic, offered *offeredOffset) (groupOffset, errcode.Code) {
	switch {
	case !t.has(offered.partition):
		return groupOffset{}, errcode.UnknownTopicOrPartition
	case offered.metadata != nil && utf8.RuneCountInString(*offered.metadata) > maxOffsetMetadata:
		return groupOffset{}, errcode.OffsetMetadataTooLarge
	case offered.offset < timeEarliest, offered.metadata != nil && !utf8.ValidString(*offered.metadata):
		return groupOffset{}, errcode.InvalidRequest
	}
	o := groupOffset{
		topicPartition: topicPartition{t.name, offered.partition},
		committed:      committed{offset: offered.offset, epoch: offered.epoch}, created: t.table.NamedAt(),
	}
	if offered.metadata != nil {
		o.metadata = *offered.metadata
	}
	if offered.offset >= 0 {
		return o, errcode.None
	}
	q := kmsg.NewListOffsetsRequestTopicPartition()
	q.Partition, q.Timestamp = offered.partition, offered.offset
	at := s.listOffset(t, &q, false)
	o.offset, o.epoch = at.Offset, at.LeaderEpoch
	return o, at.ErrorCode
}
