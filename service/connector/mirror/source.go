package mirror

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const requestTimeout = 15 * time.Second

// source is a topic of another cluster.
type source struct {
	*kgo.Client
	topic string
}

// extent is what a source has now. The slices have an element for each partition.
type extent struct {
	id           string  // of the topic; zeros if the cluster has none
	starts, ends []int64 // an end is the last stable offset
}

func (s *source) describe(ctx context.Context) (e extent, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	q := kmsg.NewPtrMetadataRequest()
	q.Topics = []kmsg.MetadataRequestTopic{{Topic: &s.topic}}
	r, err := q.RequestWith(ctx, s)
	if err == nil {
		err = kerr.ErrorForCode(r.Topics[0].ErrorCode)
	}
	if err == nil {
		e.id = fmt.Sprintf("%x", r.Topics[0].TopicID)
		const earliest, latest = -2, -1
		if e.starts, err = s.offsets(ctx, len(r.Topics[0].Partitions), earliest); err == nil {
			e.ends, err = s.offsets(ctx, len(e.starts), latest)
		}
	}
	if err != nil {
		return e, fmt.Errorf("describe the source topic %s: %w", s.topic, err)
	}
	return e, nil
}

func (s *source) offsets(ctx context.Context, partitions int, at int64) ([]int64, error) {
	q, t := kmsg.NewPtrListOffsetsRequest(), kmsg.ListOffsetsRequestTopic{Topic: s.topic}
	for i := range int32(partitions) {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = i, at
		t.Partitions = append(t.Partitions, p)
	}
	q.IsolationLevel, q.Topics = 1, []kmsg.ListOffsetsRequestTopic{t}
	r, err := q.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	offsets := make([]int64, partitions)
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			offsets[p.Partition], err = p.Offset, cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
		}
	}
	return offsets, err
}

// settings returns those of the source's settings that determine which records it keeps.
func (s *source) settings(ctx context.Context) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	q := kmsg.NewPtrDescribeConfigsRequest()
	q.Resources = []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: s.topic,
		ConfigNames: []string{"cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "max.message.bytes"},
	}}
	r, err := q.RequestWith(ctx, s)
	if err != nil {
		return nil, err
	}
	settings := map[string]string{}
	for _, c := range r.Resources[0].Configs {
		if c.Value != nil {
			settings[c.Name] = *c.Value
		}
	}
	return settings, kerr.ErrorForCode(r.Resources[0].ErrorCode)
}
