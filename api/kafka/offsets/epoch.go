package offsets

import (
	"context"
	"errors"
	"fmt"
	"sort"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// OffsetForLeaderEpoch returns the end offsets of epochs, from which clients detect truncation.
// Only a restore truncates a log.
func (s *Service) OffsetForLeaderEpoch(ctx context.Context, q *kmsg.OffsetForLeaderEpochRequest) *kmsg.OffsetForLeaderEpochResponse {
	r := kmsg.NewPtrOffsetForLeaderEpochResponse()
	// The end of a node that lags would look like a cut.
	behind := catchUp(ctx, s, q.Topics, func(t kmsg.OffsetForLeaderEpochRequestTopic) string { return t.Topic })
	topics := s.o.Topics.For(ctx, identity.Consume)
	for i := range q.Topics {
		t := kmsg.NewOffsetForLeaderEpochResponseTopic()
		t.Topic = q.Topics[i].Topic
		found, code := topics.Find(t.Topic)
		for j := range q.Topics[i].Partitions {
			asked := &q.Topics[i].Partitions[j]
			p := kmsg.NewOffsetForLeaderEpochResponseTopicPartition() // of no epoch, at no offset
			p.Partition, p.ErrorCode = asked.Partition, behind
			if code == errcode.TopicAuthorization {
				p.ErrorCode = code
			} else if behind == errcode.None {
				s.epochEnd(found, asked, &p)
			}
			t.Partitions = append(t.Partitions, p)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}

// epochEnd sets the newest epoch that is not above the requested one, and its end. It leaves r
// unchanged for an epoch of a future era.
func (s *Service) epochEnd(
	t *topic.Topic, q *kmsg.OffsetForLeaderEpochRequestTopicPartition, r *kmsg.OffsetForLeaderEpochResponseTopicPartition,
) {
	if t == nil || !t.Has(q.Partition) {
		r.ErrorCode = errcode.UnknownTopicOrPartition
		return
	}
	now := s.o.Node.PartitionEpoch(t.Table.ID)
	if r.ErrorCode = s.o.Node.CheckRead(t.Table.ID, q.CurrentLeaderEpoch); r.ErrorCode != errcode.None || q.LeaderEpoch < 0 || node.Era(q.LeaderEpoch) > node.Era(now) {
		return
	}
	var end log.Offset
	r.ErrorCode = s.readServed(t, q.Partition, "the end of an epoch", func(at log.Partition) (err error) {
		end, err = s.endOf(t, at, q.LeaderEpoch)
		return err
	})
	if r.ErrorCode != errcode.None {
		return
	}
	r.LeaderEpoch, r.EndOffset = min(q.LeaderEpoch, now), int64(max(end, t.Table.FirstOffset))
}

// endOf returns the offset up to which the partition still has the records that it had in an epoch.
func (s *Service) endOf(t *topic.Topic, at log.Partition, epoch int32) (log.Offset, error) {
	eras := node.Era(s.o.Node.PartitionEpoch(t.Table.ID)) - node.Era(epoch)
	if eras <= 0 {
		return s.o.Log.End(at), nil
	}
	v, err := s.o.Materializer.View()
	if err != nil {
		return 0, fmt.Errorf("open view of restores: %w", err)
	}
	gaps, err := materializer.GapsOf(v, v.Catalog().GroupOf(at))
	start, failed := v.Start(at)
	if err = errors.Join(err, failed, v.Close()); err != nil {
		return 0, err
	}
	if eras > len(gaps) { // millions of elections look like a restore
		return s.o.Log.End(at), nil
	}
	// earlier ones may be of releases that knew no eras
	gap := gaps[len(gaps)-eras]
	if start.Index > gap.After && s.InFiles(t, int32(at.ID), 0) {
		// Data files do not show where the backup ended, so any of their offsets may have been reused.
		return start.Expired, nil
	}
	return s.endBefore(at, gap)
}

// endBefore returns the end that the partition had at the restore that caused the gap.
func (s *Service) endBefore(at log.Partition, g log.Gap) (log.Offset, error) {
	first, failed := s.o.Remote.Start(at, s.o.Log.Start(at))
	end := s.o.Log.End(at)
	n := sort.Search(int(end-first), func(i int) bool {
		records, err := s.read(at, first+log.Offset(i), 1)
		if problem.Is(err, problem.Trimmed) {
			return false
		}
		if err != nil || len(records) == 0 {
			failed = errors.Join(failed, err)
			return true
		}
		return records[0].Index > g.After
	})
	return first + log.Offset(n), failed
}
