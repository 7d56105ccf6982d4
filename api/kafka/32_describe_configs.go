package kafka

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/coordinator"
	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/validate"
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
			if d.ErrorCode = orInvalid(code, asked.ResourceName); code == errcode.None {
				d.Configs = s.describeSettings(t)
			}
		case kmsg.ConfigResourceTypeBroker:
			d.Configs = s.describeBroker(p)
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
	return r, nil
}

// describeSettings lists the settings of a topic. Those of a table's topic are read-only.
func (s *Server) describeSettings(t *topic) []kmsg.DescribeConfigsResponseResourceConfig {
	all := make([]kmsg.DescribeConfigsResponseResourceConfig, 0, len(topicSettings))
	for i := range topicSettings {
		value, own := s.settingInForce(t.table, &topicSettings[i])
		c := kmsg.NewDescribeConfigsResponseResourceConfig()
		c.Name, c.Value, c.Source, c.IsDefault, c.ReadOnly = topicSettings[i].name, &value, sourceOf(own), !own, !t.made()
		all = append(all, c)
	}
	return all
}

// settingInForce returns the value of a setting, and whether it is the topic's own. Retention comes
// from the options of the table, which both Kafka clients and SQL set, or else from the server. The
// TTL is not shown: a client that writes the settings back would make it the retention.
func (s *Server) settingInForce(t *catalog.Table, setting *topicSetting) (value string, own bool) {
	var config map[string]string
	if t.Topic != nil {
		config = t.Topic.Config
	}
	kept := t.Options.Retention
	inForce := kept.Or(s.o.Retention)
	value, own = config[setting.name]
	switch stored := retentionOf(config); {
	case setting.name == configRetention && (!own || stored.Age != kept.Age):
		return formatLimit(inForce.Age, limit.Duration(time.Millisecond)), kept.Age != 0
	case setting.name == configRetentionSize && (!own || stored.Bytes != kept.Bytes):
		return formatLimit(inForce.Bytes, 1), kept.Bytes != 0
	case !own:
		return setting.value, false
	}
	return value, true
}

// formatLimit returns a limit as a number of units, or -1 if it is unlimited.
func formatLimit[L ~int64](l, unit L) string {
	if l == limit.Unlimited {
		return "-1"
	}
	return strconv.FormatInt(int64(l/unit), 10)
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
		{"log.retention.ms", formatLimit(s.o.Retention.Age, limit.Duration(time.Millisecond))},
		{"message.max.bytes", settingNamed(configMaxBytes).value},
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

// orInvalid returns the code with which a topic was not found, or says that none can be made with its
// name.
func orInvalid(code errcode.Code, name string) errcode.Code {
	if code == errcode.UnknownTopicOrPartition && validate.TopicName(name) != nil {
		return errcode.InvalidTopic
	}
	return code
}
