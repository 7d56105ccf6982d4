package admin

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/api/kafka/topicconfig"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
)

// DescribeConfigs lists the settings of topics and of the broker.
func (s *Service) DescribeConfigs(ctx context.Context, local string, q *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	r := kmsg.NewPtrDescribeConfigsResponse()
	topics := s.o.Topics.For(ctx, identity.Consume|identity.Produce|identity.Own)
	for i := range q.Resources {
		asked := &q.Resources[i]
		d := kmsg.NewDescribeConfigsResponseResource()
		d.ResourceType, d.ResourceName = asked.ResourceType, asked.ResourceName
		switch asked.ResourceType { //nolint:exhaustive // the others have no settings here
		case kmsg.ConfigResourceTypeTopic:
			t, code := topics.Find(asked.ResourceName)
			d.ErrorCode = orInvalid(code, asked.ResourceName)
			if code == errcode.None {
				d.Configs = topicconfig.Describe(t.Table, s.o.Defaults)
			}
		case kmsg.ConfigResourceTypeBroker:
			d.Configs = s.describeBroker(local)
		default:
			d.ErrorCode = errcode.InvalidRequest
		}
		if asked.ConfigNames != nil {
			d.Configs = slices.DeleteFunc(d.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
				return !slices.Contains(asked.ConfigNames, c.Name)
			})
		}
		r.Resources = append(r.Resources, d)
	}
	return r
}

// ListConfigResources lists the resources for DescribeConfigs: the brokers, and the topics that the caller
// may describe. Version 0 asks only for subscriptions to client metrics, which do not exist here.
func (s *Service) ListConfigResources(ctx context.Context, local string, q *kmsg.ListConfigResourcesRequest) *kmsg.ListConfigResourcesResponse {
	r := kmsg.NewPtrListConfigResourcesResponse()
	wants := func(kind kmsg.ConfigResourceType) bool {
		return q.Version > 0 && (len(q.ResourceTypes) == 0 || slices.Contains(q.ResourceTypes, int8(kind)))
	}
	add := func(kind kmsg.ConfigResourceType, name string) {
		r.ConfigResources = append(r.ConfigResources, kmsg.ListConfigResourcesResponseConfigResource{Name: name, Type: int8(kind)})
	}
	if wants(kmsg.ConfigResourceTypeBroker) {
		for _, b := range s.o.Node.Brokers(local) {
			add(kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(b.Node)))
		}
	}
	if wants(kmsg.ConfigResourceTypeTopic) {
		topics := s.o.Topics.For(ctx, identity.Consume|identity.Produce|identity.Own)
		for _, t := range topics.Listed() {
			if topics.May(t) {
				add(kmsg.ConfigResourceTypeTopic, t.Name)
			}
		}
	}
	return r
}

// describeBroker lists what tools ask a broker for before they make topics.
func (s *Service) describeBroker(local string) []kmsg.DescribeConfigsResponseResourceConfig {
	replicas := strconv.Itoa(len(s.o.Node.Brokers(local)))
	var all []kmsg.DescribeConfigsResponseResourceConfig
	for _, one := range [][2]string{
		{"auto.create.topics.enable", strconv.FormatBool(!s.o.NoAutoCreation)},
		{"broker.id", strconv.Itoa(int(s.o.Node.ID()))},
		{"default.replication.factor", replicas},
		{"delete.topic.enable", "true"},
		{"log.cleanup.policy", topicconfig.Default(topicconfig.CleanupPolicy)},
		{"log.message.timestamp.type", topicconfig.Default(topicconfig.TimestampType)},
		{"log.retention.ms", topicconfig.FormatLimit(s.o.Defaults.Retention.Age, limit.Duration(time.Millisecond))},
		{"message.max.bytes", topicconfig.Default(topicconfig.MaxMessageBytes)},
		{"min.insync.replicas", "1"},
		{"num.partitions", strconv.Itoa(s.o.DefaultPartitions)},
		{"offsets.retention.minutes", strconv.Itoa(int(coordinator.OffsetsRetention.Minutes()))},
		{"offsets.topic.replication.factor", replicas},
		{"transaction.max.timeout.ms", strconv.FormatInt(s.o.MaxTransactionTimeout.Milliseconds(), 10)},
		{"transaction.state.log.replication.factor", replicas},
	} {
		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name, c.Value, c.ReadOnly = one[0], new(one[1]), true
		c.Source, c.IsDefault = kmsg.ConfigSourceStaticBrokerConfig, false
		all = append(all, c)
	}
	return all
}

// orInvalid replaces UNKNOWN_TOPIC_OR_PARTITION if name is not a valid topic name.
func orInvalid(code errcode.Code, name string) errcode.Code {
	if code == errcode.UnknownTopicOrPartition && validate.TopicName(name) != nil {
		return errcode.InvalidTopic
	}
	return code
}

// AlterConfigs replaces all settings of a topic: those that are not named get their defaults.
func (s *Service) AlterConfigs(ctx context.Context, q *kmsg.AlterConfigsRequest) *kmsg.AlterConfigsResponse {
	r := kmsg.NewPtrAlterConfigsResponse()
	for i := range q.Resources {
		asked := &q.Resources[i]
		a := kmsg.NewAlterConfigsResponseResource()
		a.ResourceType, a.ResourceName = asked.ResourceType, asked.ResourceName
		a.ErrorCode, a.ErrorMessage = s.alterConfig(ctx, asked.ResourceType, asked.ResourceName, q.ValidateOnly, func(t *catalog.TopicChange) error {
			return topicconfig.Replace(t, asked.Configs)
		})
		r.Resources = append(r.Resources, a)
	}
	return r
}

// IncrementalAlterConfigs changes individual settings of topics.
func (s *Service) IncrementalAlterConfigs(ctx context.Context, q *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse {
	r := kmsg.NewPtrIncrementalAlterConfigsResponse()
	for i := range q.Resources {
		asked := &q.Resources[i]
		a := kmsg.NewIncrementalAlterConfigsResponseResource()
		a.ResourceType, a.ResourceName = asked.ResourceType, asked.ResourceName
		a.ErrorCode, a.ErrorMessage = s.alterConfig(ctx, asked.ResourceType, asked.ResourceName, q.ValidateOnly, func(t *catalog.TopicChange) error {
			return topicconfig.Alter(t, asked.Configs)
		})
		r.Resources = append(r.Resources, a)
	}
	return r
}

// alterConfig changes the settings of a topic; nothing else has any that clients may change.
func (s *Service) alterConfig(
	ctx context.Context, kind kmsg.ConfigResourceType, name string, dryRun bool, change func(*catalog.TopicChange) error,
) (errcode.Code, *string) {
	if kind != kmsg.ConfigResourceTypeTopic {
		return errcode.InvalidRequest, new("only topics have settings that clients can change")
	}
	t, code := s.ownTopic(ctx, name)
	if code != errcode.None {
		return orInvalid(code, name), nil
	}
	var altered catalog.Topic
	err := s.o.Definitions.AlterTopic(ctx, t.Name, dryRun, func(c *catalog.TopicChange) error {
		err := change(c)
		altered = c.Topic
		return err
	})
	if err == nil && !dryRun {
		s.warnOfFewerCopies(t.Name, 0, &altered)
	}
	return protocol.ErrorFields(err)
}
