// Package topicconfig defines the settings of Kafka topics. It validates and changes them, and maps
// the retention settings to the options of the topic's table. Its errors are *errcode.Error.
package topicconfig

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkarecord"
)

// The settings of topics that have an effect in Kalam.
const (
	CleanupPolicy       = "cleanup.policy"
	configRetention     = "retention.ms"
	configRetentionSize = "retention.bytes"
	MaxMessageBytes     = "max.message.bytes"
	TimestampType       = "message.timestamp.type"
	TimestampAhead      = "message.timestamp.after.max.ms"

	LogAppendTime = "LogAppendTime"
)

// MinInSync has no effect, because a majority of the nodes acknowledges every write.
const MinInSync = "min.insync.replicas"

// topicSetting is a setting that Kafka's topics have.
type topicSetting struct {
	name  string
	value string // the default
	kind  settingKind
	// the range of a whole number, or of a fraction; most 0: any 64-bit number
	least, most int64
	// the values of one that is a choice, and those that a number takes beside its range
	choices []string
}

// settingKind is what values a setting takes.
type settingKind uint8

const (
	wholeSetting settingKind = iota
	fractionSetting
	boolSetting
	choiceSetting  // any text if there are no choices
	choicesSetting // several, with commas between them
)

const (
	maxLong = "9223372036854775807"
	maxInt  = math.MaxInt32
)

// topicSettings lists the settings of Kafka 3.9 and 4.1, with the wider of their ranges. Those
// without effect in Kalam, such as segment sizes, are stored and shown because tools set them.
var topicSettings = []topicSetting{
	{name: CleanupPolicy, value: "delete", kind: choicesSetting, choices: []string{"delete", "compact"}},
	{name: "compression.gzip.level", value: "-1", least: 1, most: 9, choices: []string{"-1"}},
	{name: "compression.lz4.level", value: "9", least: 1, most: 17},
	{name: catalog.TopicCompression, value: "producer", kind: choiceSetting, choices: []string{"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"}},
	{name: "compression.zstd.level", value: "3", least: -131072, most: 22},
	{name: "delete.retention.ms", value: "86400000"},
	{name: "file.delete.delay.ms", value: "60000"},
	{name: "flush.messages", value: maxLong, least: 1},
	{name: "flush.ms", value: maxLong},
	{name: "follower.replication.throttled.replicas", kind: choicesSetting},
	{name: "index.interval.bytes", value: "4096", most: maxInt},
	{name: "leader.replication.throttled.replicas", kind: choicesSetting},
	{name: "local.retention.bytes", value: "-2", least: -2},
	{name: "local.retention.ms", value: "-2", least: -2},
	{name: catalog.MaxCompactionLag, value: maxLong, least: 1},
	{name: MaxMessageBytes, value: "1048588", most: maxInt},
	{name: "message.downconversion.enable", value: "true", kind: boolSetting},
	{name: "message.format.version", value: "3.0-IV1", kind: choiceSetting},
	{name: TimestampAhead, value: "3600000"},
	{name: kafkarecord.TimestampBehind, value: maxLong},
	{name: "message.timestamp.difference.max.ms", value: maxLong},
	{name: TimestampType, value: "CreateTime", kind: choiceSetting, choices: []string{"CreateTime", LogAppendTime}},
	{name: "min.cleanable.dirty.ratio", value: "0.5", kind: fractionSetting, most: 1},
	{name: catalog.MinCompactionLag, value: "0"},
	{name: MinInSync, value: "1", least: 1, most: maxInt},
	{name: "preallocate", value: "false", kind: boolSetting},
	{name: "remote.log.copy.disable", value: "false", kind: boolSetting},
	{name: catalog.RemoteDeleteOnDisable, value: "false", kind: boolSetting},
	{name: catalog.RemoteStorage, value: "false", kind: boolSetting},
	{name: configRetentionSize, value: "-1", least: math.MinInt64},
	{name: configRetention, value: "604800000", least: -1},
	{name: "segment.bytes", value: "1073741824", least: 14, most: maxInt},
	{name: "segment.index.bytes", value: "10485760", least: 4, most: maxInt},
	{name: "segment.jitter.ms", value: "0"},
	{name: "segment.ms", value: "604800000", least: 1},
	{name: "unclean.leader.election.enable", value: "false", kind: boolSetting},
}

func settingNamed(name string) *topicSetting {
	i := slices.IndexFunc(topicSettings, func(s topicSetting) bool { return s.name == name })
	if i < 0 {
		return nil
	}
	return &topicSettings[i]
}

// parse returns the canonical form of a value. Like Kafka, it ignores surrounding spaces and the case
// of a Boolean. The error says what the setting takes.
func (s *topicSetting) parse(value string) (string, error) {
	text, want := strings.TrimSpace(value), ""
	switch s.kind {
	case wholeSetting:
		most := cmp.Or(s.most, math.MaxInt64)
		n, err := strconv.ParseInt(text, 10, 64)
		if err == nil && (n >= s.least && n <= most || slices.Contains(s.choices, text)) {
			return strconv.FormatInt(n, 10), nil
		}
		want = fmt.Sprintf("an integer from %d to %d", s.least, most)
	case fractionSetting:
		if f, err := strconv.ParseFloat(text, 64); err == nil && f >= float64(s.least) && f <= float64(s.most) {
			return text, nil
		}
		want = fmt.Sprintf("a number from %d to %d", s.least, s.most)
	case boolSetting:
		if text = strings.ToLower(text); text == "true" || text == "false" {
			return text, nil
		}
		want = "true or false"
	case choiceSetting:
		if s.allows(text) {
			return text, nil
		}
		want = "one of " + strings.Join(s.choices, ", ")
	case choicesSetting:
		list := splitList(text)
		if !slices.ContainsFunc(list, func(one string) bool { return !s.allows(one) }) {
			return strings.Join(list, ","), nil
		}
		want = "a list of " + strings.Join(s.choices, ", ")
	}
	return "", errcode.Errorf(errcode.InvalidConfig, "invalid value %q for configuration %s: expected %s", value, s.name, want)
}

func (s *topicSetting) allows(choice string) bool {
	return s.choices == nil || slices.Contains(s.choices, choice)
}

// splitList returns the comma-separated elements of a value without their surrounding spaces.
func splitList(value string) []string {
	if value == "" {
		return nil
	}
	list := strings.Split(value, ",")
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	return list
}

// Default returns the default value of a setting.
func Default(name string) string { return settingNamed(name).value }

// Value returns a setting of t, which must be the table of a Kafka topic.
func Value(t *catalog.Table, name string) string {
	if v, ok := t.Topic.Config[name]; ok {
		return v
	}
	return Default(name)
}

// Number is Value for an integer setting.
func Number(t *catalog.Table, name string) int64 {
	n, err := strconv.ParseInt(Value(t, name), 10, 64)
	if err != nil {
		return -1 // stored values have been validated
	}
	return n
}

// Defaults has the server's settings for topics that have none of their own.
type Defaults struct {
	Retention limit.Retention
	TTL       limit.Duration // 0: unlimited
}

// Describe lists the settings of the topic of t. Those of a SQL table are read-only.
func Describe(t *catalog.Table, defaults Defaults) []kmsg.DescribeConfigsResponseResourceConfig {
	all := make([]kmsg.DescribeConfigsResponseResourceConfig, 0, len(topicSettings)+1)
	for i := range topicSettings {
		value, own := settingInForce(t, &topicSettings[i], defaults.Retention)
		all = append(all, describe(t, topicSettings[i].name, value, own))
	}
	if t.Topic != nil {
		all = append(all, describeTTL(t, defaults))
	}
	return all
}

func describe(t *catalog.Table, name, value string, own bool) kmsg.DescribeConfigsResponseResourceConfig {
	c := kmsg.NewDescribeConfigsResponseResourceConfig()
	c.Name, c.Value, c.IsDefault, c.ReadOnly = name, &value, !own, t.Topic == nil
	c.Source = kmsg.ConfigSourceDefaultConfig
	if own {
		c.Source = kmsg.ConfigSourceDynamicTopicConfig
	}
	return c
}

// settingInForce returns the value of a setting, and whether it is the topic's own. Retention comes
// from the options of the table, which both Kafka clients and SQL set, or else from the server. The
// TTL does not count: a client that writes the settings back would make it the retention.
func settingInForce(t *catalog.Table, setting *topicSetting, defaults limit.Retention) (value string, own bool) {
	var config map[string]string
	if t.Topic != nil {
		config = t.Topic.Config
	}
	kept := t.Options.Retention
	inForce := kept.Or(defaults)
	value, own = config[setting.name]
	switch stored := retentionOf(config); {
	case setting.name == configRetention && (!own || stored.Age != kept.Age):
		return FormatLimit(inForce.Age, limit.Duration(time.Millisecond)), kept.Age != 0
	case setting.name == configRetentionSize && (!own || stored.Bytes != kept.Bytes):
		return FormatLimit(inForce.Bytes, 1), kept.Bytes != 0
	case !own:
		return setting.value, false
	}
	return value, true
}

// FormatLimit returns a limit as a number of units, or -1 if it is unlimited.
func FormatLimit[L ~int64](l, unit L) string {
	if l == limit.Unlimited {
		return "-1"
	}
	return strconv.FormatInt(int64(l/unit), 10)
}
