package kafka

import (
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

// Clients tell by the code what is wrong with a topic. These are the codes of Apache Kafka.
func TestTopicsThatCannotBeMade(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	c := k.client()
	for _, one := range []struct {
		name       string
		partitions int32
		replicas   int16
		want       *kerr.Error
	}{
		{"first", 1, 1, nil},
		{"first", 1, 1, kerr.TopicAlreadyExists},
		{"with a space", 1, 1, kerr.InvalidTopicException},
		{"..", 1, 1, kerr.InvalidTopicException},
		{"", 1, 1, kerr.InvalidTopicException},
		{strings.Repeat("x", 250), 1, 1, kerr.InvalidTopicException},
		{"second", 0, 1, kerr.InvalidPartitions},
		{"second", 1, 0, kerr.InvalidReplicationFactor},
	} {
		q, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = one.name, one.partitions, one.replicas
		q.Topics = append(q.Topics, topic)
		if got := kerr.TypedErrorForCode(must(q.RequestWith(t.Context(), c))(t).Topics[0].ErrorCode); got != one.want {
			t.Errorf("%q with %d partitions and %d replicas: %v, want %v", one.name, one.partitions, one.replicas, got, one.want)
		}
	}
	if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "with a space"}).FirstErr(); !errors.Is(err, kerr.InvalidTopicException) {
		t.Errorf("a record for a topic that cannot be: %v", err)
	}
	for name, want := range map[string]errcode.Code{"with a space": errcode.InvalidTopic, "missing": errcode.UnknownTopicOrPartition} {
		describe, alter := kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewPtrIncrementalAlterConfigsRequest()
		describe.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name}}
		alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name}}
		if got := must(describe.RequestWith(t.Context(), c))(t).Resources[0].ErrorCode; got != want {
			t.Errorf("the settings of %q are described with code %d, want %d", name, got, want)
		}
		if got := must(alter.RequestWith(t.Context(), c))(t).Resources[0].ErrorCode; got != want {
			t.Errorf("the settings of %q are changed with code %d, want %d", name, got, want)
		}
	}
}

func TestDryRunDescribesTheTopic(t *testing.T) {
	t.Parallel()
	c := startStack(t, nil).client()
	q, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "tried", 3, 1
	topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms", Value: new("5000")}}
	q.Topics, q.ValidateOnly = append(q.Topics, topic), true
	tried := must(q.RequestWith(t.Context(), c))(t).Topics[0]
	q.ValidateOnly = false
	made := must(q.RequestWith(t.Context(), c))(t).Topics[0]
	tried.TopicID = made.TopicID
	if made.ErrorCode != errcode.None || len(made.Configs) == 0 || !reflect.DeepEqual(tried, made) {
		t.Errorf("a dry run gives %+v, and the creation %+v", tried, made)
	}
}

func TestRecordsOfCompactedTopicsAreNotDeleted(t *testing.T) {
	t.Parallel()
	c := startStack(t, nil).client()
	for name, one := range map[string]struct {
		policy string
		want   *kerr.Error
	}{"compacted": {"compact", kerr.PolicyViolation}, "both": {"compact,delete", nil}} {
		create, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 1, 1
		topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: &one.policy}}
		create.Topics = append(create.Topics, topic)
		must(create.RequestWith(t.Context(), c))(t)
		q := kmsg.NewPtrDeleteRecordsRequest()
		q.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}}}
		if got := kerr.TypedErrorForCode(must(q.RequestWith(t.Context(), c))(t).Topics[0].Partitions[0].ErrorCode); got != one.want {
			t.Errorf("%s: %v, want %v", one.policy, got, one.want)
		}
	}
}
