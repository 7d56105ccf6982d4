package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
)

// Older versions have no place for the error of a caller who may not ask.
func (s *Server) describeLogDirsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DescribeLogDirs", min: 3, max: 4,
		layout: "(str [i32])",
	}, kmsg.NewPtrDescribeLogDirsRequest, s.serveDescribeLogDirs)
}

// serveDescribeLogDirs says how much this node's log has of each partition. Its one folder has a
// name of its own: where it lies is nobody's business.
func (s *Server) serveDescribeLogDirs(ctx context.Context, _ *peer, q *kmsg.DescribeLogDirsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDescribeLogDirsResponse()
	dir := kmsg.NewDescribeLogDirsResponseDir()
	dir.Dir = "log"
	topics := s.topicsFor(ctx, identity.Consume|identity.Produce|identity.Monitor)
	if q.Topics == nil {
		for _, t := range topics.listed() {
			if topics.may(t) {
				dir.Topics = append(dir.Topics, s.describeSizes(t, nil))
			}
		}
	}
	for i := range q.Topics {
		if t, code := topics.find(q.Topics[i].Topic); code == errcode.None {
			dir.Topics = append(dir.Topics, s.describeSizes(t, q.Topics[i].Partitions))
		}
	}
	r.Dirs = append(r.Dirs, dir)
	return r, nil
}

// describeSizes lists the given partitions of a topic, or all.
func (s *Server) describeSizes(t *topic, partitions []int32) kmsg.DescribeLogDirsResponseDirTopic {
	d := kmsg.NewDescribeLogDirsResponseDirTopic()
	d.Topic = t.name
	if len(partitions) == 0 {
		for i := range t.partitions() {
			partitions = append(partitions, int32(i))
		}
	}
	for _, number := range partitions {
		if !t.has(number) {
			continue
		}
		p := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		p.Partition = number
		segments, err := s.o.Log.Segments(t.partition(number))
		if err != nil {
			s.o.Logger.Warn("kafka: the size of a partition cannot be told", "topic", t.name, "partition", number, "error", err)
		}
		for _, segment := range segments {
			p.Size += segment.Bytes
		}
		d.Partitions = append(d.Partitions, p)
	}
	return d
}
