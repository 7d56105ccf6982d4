package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
)

func (s *Server) createTopicsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "CreateTopics", min: 0, max: 7,
		layout: "(str i32 i16 (i32 [i32]) (str nstr)) i32 v1:bool",
	}, kmsg.NewPtrCreateTopicsRequest, s.serveCreateTopics)
}

func (s *Server) serveCreateTopics(ctx context.Context, p *peer, q *kmsg.CreateTopicsRequest) (kmsg.Response, error) {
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
			t.ErrorCode, t.ErrorMessage = refusalOf(err)
		} else {
			s.describeCreated(ctx, p, &change, &t)
		}
		r.Topics = append(r.Topics, t)
	}
	return r, nil
}

// topicOf reads what a client wants. Every node has every record, so replicas are not up to it.
func (s *Server) topicOf(q *kmsg.CreateTopicsRequestTopic) (catalog.TopicChange, error) {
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
		_, why := refusalOf(err)
		return t, errcode.New(errcode.InvalidTopic, *why)
	}
	for _, c := range q.Configs {
		if err := setTopic(&t, c.Name, c.Value); err != nil {
			return t, err
		}
	}
	return t, checkSettings(&t)
}

// createTopic makes a topic, unless there is one of the name: a table has one too.
func (s *Server) createTopic(ctx context.Context, t catalog.TopicChange) error {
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
func (s *Server) knowsTopic(ctx context.Context, name string) bool {
	o := s.topicsFor(ctx, identity.Consume|identity.Produce|identity.Own)
	t := o.topic(name)
	return t != nil &&
		(o.may(t) || authorize.For(o.catalog, o.caller).RequireOnSchema(identity.Create, catalog.TopicNamespace) == nil)
}

// describeCreated enters what a topic that was just made has, or after a dry run would have. The Java
// client fails on a successful response without settings.
func (s *Server) describeCreated(ctx context.Context, p *peer, change *catalog.TopicChange, r *kmsg.CreateTopicsResponseTopic) {
	r.ReplicationFactor = int16(min(len(s.brokers(p)), 1<<15-1))
	table := catalog.NewTopicTable(change.Name, change.Topic)
	table.Options = change.Options
	t, code := s.topicsFor(ctx, identity.Consume|identity.Produce|identity.Own).find(r.Topic)
	if code == errcode.None && t.made() && !change.DryRun {
		r.TopicID, table = t.id, t.table
	}
	r.NumPartitions = int32(table.Topic.Partitions)
	for i := range topicSettings {
		c := kmsg.NewCreateTopicsResponseTopicConfig()
		value, own := s.settingInForce(table, &topicSettings[i])
		c.Name, c.Value, c.Source = topicSettings[i].name, &value, int8(sourceOf(own))
		r.Configs = append(r.Configs, c)
	}
}

// sourceOf says where the value of a setting is from.
func sourceOf(own bool) kmsg.ConfigSource {
	if own {
		return kmsg.ConfigSourceDynamicTopicConfig
	}
	return kmsg.ConfigSourceDefaultConfig
}

// topicError is the code for an error about a topic: what is only wrong there has codes of its own.
func topicError(err error) (errcode.Code, *string) {
	code, why := refusalOf(err)
	return cmp.Or(code, errcode.UnknownServer), why
}
