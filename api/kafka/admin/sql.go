package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/offsets"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/admin/broker"
)

// Groups implements broker.Broker.
func (s *Service) Groups(ctx context.Context) ([]broker.Group, error) {
	topics := s.o.Topics.For(ctx, identity.Consume)
	watches, may := authorize.Watches(topics.Caller), topics.MayIfExists
	if watches {
		may = nil
	} else if !topics.Caller.May(identity.Consume) {
		return nil, nil
	}
	groups, err := s.o.Groups.StoredGroups(topics.Caller.Name, may)
	groups = slices.DeleteFunc(groups, func(g broker.Group) bool {
		return !watches && !s.o.ACLs.MayUseGroup(ctx, g.ID, kmsg.ACLOperationDescribe)
	})
	var lookups []*offsets.Lookup
	for i, g := range groups {
		groups[i].Offsets = nil
		for _, o := range g.Offsets {
			if t := topics.ByName(o.Topic); t != nil && t.Has(o.Partition) {
				groups[i].Offsets = append(groups[i].Offsets, o)
				lookups = append(lookups, &offsets.Lookup{Topic: t, Partition: o.Partition})
			}
		}
	}
	s.o.Offsets.Locate(ctx, lookups...)
	for _, g := range groups {
		for i, o := range g.Offsets {
			g.Offsets[i], lookups = withBounds(o, lookups[0]), lookups[1:]
		}
	}
	return groups, err
}

// withBounds adds the table and the range of the partition to o.
func withBounds(o broker.Offset, l *offsets.Lookup) broker.Offset {
	o.Table, o.Start, o.End = l.Topic.Table, l.Start, l.End
	if l.Err != nil {
		o.Start, o.End = -1, -1
	}
	return o
}

// ResetOffsets implements broker.Broker.
func (s *Service) ResetOffsets(ctx context.Context, r broker.Reset) (all []broker.Offset, err error) {
	if _, err := s.o.Log.BarrierOf(ctx, log.AllGroups&^s.o.Node.Placed()); err != nil { // Locate waits for a placed group
		return nil, err
	}
	t, err := s.checkReset(ctx, r)
	if err != nil {
		return nil, err
	}
	var millis *int64
	if r.To == broker.ToTimestamp {
		millis = new(max(0, protocol.Millis(r.Value)))
	}
	var lookups []*offsets.Lookup
	for p := range int32(t.Partitions()) {
		if r.Partition == nil || *r.Partition == p {
			lookups = append(lookups, &offsets.Lookup{Topic: t, Partition: p, Millis: millis})
		}
	}
	s.o.Offsets.Locate(ctx, lookups...)
	for _, l := range lookups {
		if l.Err != nil {
			return nil, l.Err
		}
		all = append(all, withBounds(broker.Offset{Topic: t.Name, Partition: l.Partition, Offset: target(l.Located, r)}, l))
	}
	return all, s.o.Groups.ResetOffsets(ctx, r.Group, all)
}

// checkReset returns the topic of r if the caller may commit its offsets for the group.
func (s *Service) checkReset(ctx context.Context, r broker.Reset) (*topic.Topic, error) {
	if err := identity.Require(ctx, identity.Consume); err != nil {
		return nil, err
	}
	topics := s.o.Topics.For(ctx, identity.Consume)
	switch t, code := topics.Find(r.Topic); {
	case code == errcode.TopicAuthorization:
		return nil, problem.New(problem.Forbidden, "permission denied for topic %s", r.Topic).
			WithHint("it does not exist, or the user needs CONSUME on all its rows and columns")
	case code != errcode.None:
		return nil, problem.New(problem.UnknownTable, "topic %s does not exist", r.Topic)
	case r.Group == "" || !coordinator.ValidGroupID(r.Group):
		return nil, problem.New(problem.InvalidValue, "%q is not a valid ID of a consumer group", r.Group)
	case !topics.Caller.Admin && !s.o.ACLs.MayUseGroup(ctx, r.Group, kmsg.ACLOperationRead):
		return nil, problem.New(problem.Forbidden, "permission denied for consumer group %q", r.Group)
	case r.Partition != nil && !t.Has(*r.Partition):
		return nil, problem.New(problem.OutOfRange, "topic %s has no partition %d", r.Topic, *r.Partition)
	default:
		return t, nil
	}
}

// target returns the offset that r selects in a partition. As in kafka-consumer-groups.sh, an
// offset or time outside the partition selects its nearest end.
func target(in offsets.Located, r broker.Reset) int64 {
	switch r.To {
	case broker.ToEarliest:
		return in.Start
	case broker.ToOffset:
		return min(max(r.Value, in.Start), in.End)
	case broker.ToTimestamp:
		if in.Offset >= 0 {
			return in.Offset
		}
	case broker.ToLatest:
	}
	return in.End
}

// DefineTopic implements broker.Broker.
func (s *Service) DefineTopic(name string, partitions int, settings map[string]string) (catalog.TopicChange, error) {
	q := kmsg.NewCreateTopicsRequestTopic()
	q.Topic, q.NumPartitions, q.ReplicationFactor = name, int32(cmp.Or(partitions, -1)), -1
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		q.Configs = append(q.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(settings[key])})
	}
	t, err := s.topicOf(&q)
	if err != nil {
		return t, problem.New(problem.InvalidDefinition, "%s", err.Error())
	}
	return t, nil
}

// DecodePayload implements broker.Broker.
func (s *Service) DecodePayload(ctx context.Context, payload []byte) ([]byte, error) {
	return s.o.Schemas.DecodeVisible(ctx, payload)
}
