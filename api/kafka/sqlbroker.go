package kafka

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/broker"
)

// sqlBroker implements broker.Broker, where its methods are documented.
type sqlBroker struct{ s *Server }

func (b sqlBroker) Groups(ctx context.Context) ([]broker.Group, error) {
	topics := b.s.topicsFor(ctx, identity.Consume)
	watches, may := authorize.Watches(topics.caller), topics.mayIfExists
	if watches {
		may = nil
	} else if !topics.caller.May(identity.Consume) {
		return nil, nil
	}
	groups, err := b.s.groups.StoredGroups(topics.caller.Name, may)
	groups = slices.DeleteFunc(groups, func(g broker.Group) bool {
		return !watches && !b.s.mayUseGroup(ctx, g.ID, kmsg.ACLOperationDescribe)
	})
	for i, g := range groups {
		groups[i].Offsets = nil
		for _, o := range g.Offsets {
			if t := topics.topic(o.Topic); t != nil && t.has(o.Partition) {
				groups[i].Offsets = append(groups[i].Offsets, b.withBounds(t, o))
			}
		}
	}
	return groups, err
}

// withBounds adds the table and the range of the partition to o.
func (b sqlBroker) withBounds(t *topic, o broker.Offset) broker.Offset {
	at := t.partition(o.Partition)
	o.Table, o.Start, o.End = t.table, int64(b.s.startOf(t, at)), int64(b.s.o.Log.End(at))
	return o
}

func (b sqlBroker) ResetOffsets(ctx context.Context, r broker.Reset) (offsets []broker.Offset, err error) {
	if _, err := b.s.o.Log.Barrier(ctx); err != nil {
		return nil, err
	}
	t, err := b.checkReset(ctx, r)
	if err != nil {
		return nil, err
	}
	for p := range int32(t.partitions()) {
		if r.Partition != nil && *r.Partition != p {
			continue
		}
		o := b.withBounds(t, broker.Offset{Topic: t.name, Partition: p})
		if o.Offset, err = b.target(t, o, r); err != nil {
			return nil, err
		}
		offsets = append(offsets, o)
	}
	return offsets, b.s.groups.ResetOffsets(ctx, r.Group, offsets)
}

// checkReset returns the topic of r if the caller may commit its offsets for the group.
func (b sqlBroker) checkReset(ctx context.Context, r broker.Reset) (*topic, error) {
	if err := identity.Require(ctx, identity.Consume); err != nil {
		return nil, err
	}
	switch t, code := b.s.topicsFor(ctx, identity.Consume).find(r.Topic); {
	case code == errcode.TopicAuthorization:
		return nil, problem.New(problem.Forbidden, "permission denied for topic %s", r.Topic).
			WithHint("it does not exist, or the user needs CONSUME on all its rows and columns")
	case code != errcode.None:
		return nil, problem.New(problem.UnknownTable, "topic %s does not exist", r.Topic)
	case r.Group == "" || !coordinator.ValidGroupID(r.Group):
		return nil, problem.New(problem.InvalidValue, "%q is not a valid ID of a consumer group", r.Group)
	case !b.s.mayUseGroups(ctx, &kmsg.OffsetCommitRequest{Group: r.Group}):
		return nil, problem.New(problem.Forbidden, "permission denied for consumer group %q", r.Group)
	case r.Partition != nil && !t.has(*r.Partition):
		return nil, problem.New(problem.OutOfRange, "topic %s has no partition %d", r.Topic, *r.Partition)
	default:
		return t, nil
	}
}

// target returns the offset that r selects in the partition of o. As in kafka-consumer-groups.sh, an
// offset or time outside the partition selects its nearest end.
func (b sqlBroker) target(t *topic, o broker.Offset, r broker.Reset) (int64, error) {
	switch r.To {
	case broker.ToEarliest:
		return o.Start, nil
	case broker.ToOffset:
		return min(max(r.Value, o.Start), o.End), nil
	case broker.ToTimestamp:
		offset, _, err := b.s.offsetAt(t, t.partition(o.Partition), max(0, floorMillis(r.Value)), false)
		if err != nil || offset >= 0 {
			return offset, err
		}
	case broker.ToLatest:
	}
	return o.End, nil
}

func (b sqlBroker) DefineTopic(name string, partitions int, settings map[string]string) (catalog.TopicChange, error) {
	q := kmsg.NewCreateTopicsRequestTopic()
	q.Topic, q.NumPartitions, q.ReplicationFactor = name, int32(cmp.Or(partitions, -1)), -1
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		q.Configs = append(q.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: new(settings[key])})
	}
	t, err := b.s.topicOf(&q)
	if err != nil {
		return t, problem.New(problem.InvalidDefinition, "%s", err.Error())
	}
	return t, nil
}

func (b sqlBroker) DecodePayload(ctx context.Context, payload []byte) ([]byte, error) {
	return b.s.o.Schemas.DecodeVisible(ctx, payload)
}
