package kafka

import (
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/materializer"
)

func (s *Server) describeConfigsKey() (apiKey, error) {
	return newKey(keySpec{
		name: "DescribeConfigs", min: 0, max: 4,
		layout: "(i8 str [str]) v1:bool v3:bool",
	}, kmsg.NewPtrDescribeConfigsRequest, s.serveDescribeConfigs)
}

func (s *Server) serveDescribeConfigs(ctx context.Context, p *peer, q *kmsg.DescribeConfigsRequest) (kmsg.Response, error) {
	r := kmsg.NewPtrDescribeConfigsResponse()
	topics := s.topicsFor(ctx, identity.Consume|identity.Produce|identity.Own)
	for i := range q.Resources {
		asked := &q.Resources[i]
		d := kmsg.NewDescribeConfigsResponseResource()
		d.ResourceType, d.ResourceName = asked.ResourceType, asked.ResourceName
		switch asked.ResourceType { //nolint:exhaustive // the others have no settings here
		case kmsg.ConfigResourceTypeTopic:
			t, code := topics.find(asked.ResourceName)
			if d.ErrorCode = orInvalid(code, asked.ResourceName); code == errNone {
				d.Configs = describeSettings(t)
			}
		case kmsg.ConfigResourceTypeBroker:
			d.Configs = s.describeBroker(p)
		default:
			d.ErrorCode = errInvalidRequest
		}
		if asked.ConfigNames != nil {
			d.Configs = slices.DeleteFunc(d.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
				return !slices.Contains(asked.ConfigNames, c.Name)
			})
		}
		r.Resources = append(r.Resources, d)
	}
	return r, nil
}

// describeSettings lists the settings of a topic. That of a table has the defaults: it is a table's
// options that say how long its changes are kept.
func describeSettings(t *topic) []kmsg.DescribeConfigsResponseResourceConfig {
	all := make([]kmsg.DescribeConfigsResponseResourceConfig, 0, len(topicSettings))
	for i := range topicSettings {
		s := &topicSettings[i]
		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name, c.Value, c.Source, c.IsDefault = s.name, new(s.value), kmsg.ConfigSourceDefaultConfig, true
		if t.made() {
			if own, set := t.table.Topic.Config[s.name]; set {
				c.Value, c.Source, c.IsDefault = new(own), kmsg.ConfigSourceDynamicTopicConfig, false
			}
		} else {
			c.ReadOnly = true
		}
		all = append(all, c)
	}
	return all
}

// describeBroker lists what tools ask a broker for before they make topics.
func (s *Server) describeBroker(p *peer) []kmsg.DescribeConfigsResponseResourceConfig {
	replicas := strconv.Itoa(len(s.brokers(p)))
	var all []kmsg.DescribeConfigsResponseResourceConfig
	for _, one := range [][2]string{
		{"auto.create.topics.enable", strconv.FormatBool(!s.o.NoAutoCreation)},
		{"broker.id", strconv.Itoa(int(s.o.NodeID))},
		{"default.replication.factor", replicas},
		{"delete.topic.enable", "true"},
		{"log.cleanup.policy", settingNamed(configCleanup).value},
		{"log.message.timestamp.type", settingNamed(configTimestampType).value},
		{"log.retention.ms", settingNamed(configRetention).value},
		{"message.max.bytes", settingNamed(configMaxBytes).value},
		{"min.insync.replicas", "1"},
		{"num.partitions", strconv.Itoa(s.o.DefaultPartitions)},
		{"offsets.retention.minutes", strconv.Itoa(int(offsetsRetention.Minutes()))},
		{"offsets.topic.replication.factor", replicas},
		{"transaction.state.log.replication.factor", replicas},
	} {
		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name, c.Value, c.ReadOnly = one[0], new(one[1]), true
		c.Source, c.IsDefault = kmsg.ConfigSourceStaticBrokerConfig, false
		all = append(all, c)
	}
	return all
}

// orInvalid returns the code with which a topic was not found, or says that none can be made with its
// name.
func orInvalid(code errorCode, name string) errorCode {
	if code == errUnknownTopicOrPartition && materializer.CheckTopicName(name) != nil {
		return errInvalidTopic
	}
	return code
}
