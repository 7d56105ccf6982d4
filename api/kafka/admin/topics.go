package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/protocol"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/kafka/topicconfig"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
)

// CreateTopics creates Kafka topics, which the caller then owns.
func (s *Service) CreateTopics(ctx context.Context, q *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
	r := kmsg.NewPtrCreateTopicsResponse()
	times := map[string]int{}
	for i := range q.Topics {
		times[q.Topics[i].Topic]++
	}
	for i := range q.Topics {
		asked := &q.Topics[i]
		t := kmsg.NewCreateTopicsResponseTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = asked.Topic, -1, -1
		change, err := s.topicOf(asked)
		change.DryRun = q.ValidateOnly
		if times[asked.Topic] > 1 {
			err = errcode.New(errcode.InvalidRequest, "the request names the topic twice")
		}
		if err == nil {
			err = s.createTopic(ctx, change)
		}
		if err != nil {
			t.ErrorCode, t.ErrorMessage = protocol.ErrorFields(err)
		} else {
			s.describeCreated(ctx, &change, &t)
		}
		if err == nil && !q.ValidateOnly {
			s.warnOfFewerCopies(asked.Topic, int(asked.ReplicationFactor), &change.Topic)
		}
		r.Topics = append(r.Topics, t)
	}
	return r
}

// warnOfFewerCopies logs that a topic is less durable than its client has requested. Kafka refuses such a
// topic, but frameworks request three replicas by default, and work with any number.
func (s *Service) warnOfFewerCopies(name string, replicas int, t *catalog.Topic) {
	nodes, inSync := s.replicasOf(name), int(t.Number(topicconfig.MinInSync, 1))
	if majority := nodes/2 + 1; replicas > nodes || inSync > majority {
		s.o.Logger.Warn("kafka: a topic has fewer copies than its client has requested", "topic", name,
			"replicas", nodes, "copies_before_acknowledgment", majority)
	}
}

// replicasOf returns the number of brokers that store a topic, or of all brokers if it does not exist.
func (s *Service) replicasOf(name string) int {
	brokers := s.o.Node.Members()
	if t := s.o.Topics.Current().ByName(name); t != nil {
		return len(s.o.Node.Leadership(brokers, t.Table.ID).Replicas)
	}
	return len(brokers)
}

// topicOf validates a requested topic. It ignores the replicas, which are those of the topic's Raft group.
func (s *Service) topicOf(q *kmsg.CreateTopicsRequestTopic) (catalog.TopicChange, error) {
	t := catalog.TopicChange{Name: q.Topic}
	t.Partitions = int(q.NumPartitions)
	if len(q.ReplicaAssignment) > 0 {
		if q.NumPartitions != -1 || q.ReplicationFactor != -1 {
			return t, errcode.New(errcode.InvalidRequest, "a topic has either a replica assignment or numbers of partitions and replicas")
		}
		t.Partitions = len(q.ReplicaAssignment)
	}
	if t.Partitions == -1 {
		t.Partitions = s.o.DefaultPartitions
	}
	if t.Partitions < 1 || t.Partitions > catalog.MaxTopicPartitions {
		return t, errcode.New(errcode.InvalidPartitions, "the number of partitions is out of range")
	}
	if q.ReplicationFactor == 0 || q.ReplicationFactor < -1 {
		return t, errcode.New(errcode.InvalidReplicationFactor, "the replication factor must be larger than 0")
	}
	if err := validate.TopicName(q.Topic); err != nil {
		_, why := protocol.ErrorFields(err)
		return t, errcode.New(errcode.InvalidTopic, *why)
	}
	for _, c := range q.Configs {
		if err := topicconfig.Set(&t, c.Name, c.Value); err != nil {
			return t, err
		}
	}
	return t, topicconfig.Check(&t)
}

// createTopic creates a topic, unless a topic or a table has its name.
func (s *Service) createTopic(ctx context.Context, t catalog.TopicChange) error {
	if s.o.Definitions == nil {
		return errcode.New(errcode.PolicyViolation, "topics cannot be made here")
	}
	if s.knowsTopic(ctx, t.Name) {
		return errcode.New(errcode.TopicAlreadyExists, "topic '"+t.Name+"' already exists")
	}
	return s.o.Definitions.CreateTopic(ctx, t)
}

// knowsTopic reports whether a topic exists and the caller may know that: because of a right on it,
// or the right to create topics.
func (s *Service) knowsTopic(ctx context.Context, name string) bool {
	o := s.o.Topics.For(ctx, identity.Consume|identity.Produce|identity.Own)
	t := o.ByName(name)
	return t != nil &&
		(o.May(t) || authorize.For(o.Catalog, o.Caller).RequireOnSchema(identity.Create, catalog.TopicNamespace) == nil)
}

// describeCreated enters what a topic that was just made has, or after a dry run would have. The Java
// client fails on a successful response without settings.
func (s *Service) describeCreated(ctx context.Context, change *catalog.TopicChange, r *kmsg.CreateTopicsResponseTopic) {
	r.ReplicationFactor = int16(min(s.replicasOf(change.Name), 1<<15-1))
	table := catalog.NewTopicTable(change.Name, change.Topic)
	table.Options = change.Options
	t, code := s.o.Topics.For(ctx, identity.Consume|identity.Produce|identity.Own).Find(r.Topic)
	if code == errcode.None && t.HoldsBatches() && !change.DryRun {
		r.TopicID, table = t.ID, t.Table
	}
	r.NumPartitions = int32(table.Topic.Partitions)
	for _, setting := range topicconfig.Describe(table, s.o.Defaults) {
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		c.Name, c.Value, c.Source = setting.Name, setting.Value, int8(setting.Source)
		r.Configs = append(r.Configs, c)
	}
}

// DeleteTopics drops Kafka topics by name or by ID.
func (s *Service) DeleteTopics(ctx context.Context, q *kmsg.DeleteTopicsRequest) *kmsg.DeleteTopicsResponse {
	r := kmsg.NewPtrDeleteTopicsResponse()
	for _, name := range q.TopicNames {
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic = new(name)
		t.ErrorCode, t.ErrorMessage = s.deleteTopic(ctx, name)
		r.Topics = append(r.Topics, t)
	}
	for i := range q.Topics {
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic, t.TopicID = q.Topics[i].Topic, q.Topics[i].TopicID
		if t.Topic == nil {
			topics := s.o.Topics.For(ctx, identity.Own)
			found := topics.ByID(t.TopicID)
			if found == nil || !topics.May(found) {
				t.ErrorCode = errcode.UnknownTopicID
				r.Topics = append(r.Topics, t)
				continue
			}
			t.Topic = new(found.Name)
		}
		t.ErrorCode, t.ErrorMessage = s.deleteTopic(ctx, *t.Topic)
		r.Topics = append(r.Topics, t)
	}
	return r
}

func (s *Service) deleteTopic(ctx context.Context, name string) (errcode.Code, *string) {
	t, code := s.ownTopic(ctx, name)
	if code != errcode.None {
		return code, nil
	}
	return protocol.ErrorFields(s.o.Definitions.DropTopic(ctx, t.Name))
}

// ownTopic returns a topic that the caller may change: one that a Kafka client has made.
func (s *Service) ownTopic(ctx context.Context, name string) (*topic.Topic, errcode.Code) {
	t, code := s.o.Topics.For(ctx, identity.Own).Find(name)
	if code == errcode.UnknownTopicOrPartition && s.o.Node.CatchUp(ctx) == errcode.None { // it may have been made at another node
		t, code = s.o.Topics.For(ctx, identity.Own).Find(name)
	}
	switch {
	case code != errcode.None:
		return nil, code
	case !t.HoldsBatches() || s.o.Definitions == nil:
		return nil, errcode.PolicyViolation
	}
	return t, errcode.None
}

// CreatePartitions increases the partition counts of Kafka topics.
func (s *Service) CreatePartitions(ctx context.Context, q *kmsg.CreatePartitionsRequest) *kmsg.CreatePartitionsResponse {
	r := kmsg.NewPtrCreatePartitionsResponse()
	for i := range q.Topics {
		t := kmsg.NewCreatePartitionsResponseTopic()
		t.Topic = q.Topics[i].Topic
		t.ErrorCode, t.ErrorMessage = s.growTopic(ctx, &q.Topics[i], q.ValidateOnly)
		r.Topics = append(r.Topics, t)
	}
	return r
}

func (s *Service) growTopic(ctx context.Context, q *kmsg.CreatePartitionsRequestTopic, dryRun bool) (errcode.Code, *string) {
	t, code := s.ownTopic(ctx, q.Topic)
	if code != errcode.None {
		return code, nil
	}
	err := s.o.Definitions.AlterTopic(ctx, t.Name, dryRun, func(c *catalog.TopicChange) error {
		if int(q.Count) <= c.Partitions || q.Count > catalog.MaxTopicPartitions {
			return errcode.Errorf(errcode.InvalidPartitions, "the topic has %d partitions, and can get up to %d", c.Partitions, catalog.MaxTopicPartitions)
		}
		c.Partitions = int(q.Count)
		return nil
	})
	return protocol.ErrorFields(err)
}
