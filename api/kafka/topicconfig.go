package kafka

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/kafkarecord"
)

// The settings of topics that mean something here.
const (
	configCleanup        = "cleanup.policy"
	configRetention      = "retention.ms"
	configRetentionSize  = "retention.bytes"
	configRemoteStorage  = "remote.storage.enable"
	configMaxBytes       = "max.message.bytes"
	configTimestampType  = "message.timestamp.type"
	configTimestampAhead = "message.timestamp.after.max.ms"

	appendTime = "LogAppendTime"
)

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

// topicSettings lists those of Kafka 3.9 and 4.1, with the wider of their ranges. What has no meaning
// here is kept and shown, since tools set it: how a log is cut into files, for example, is not up to
// its topics.
var topicSettings = []topicSetting{
	{name: configCleanup, value: "delete", kind: choicesSetting, choices: []string{"delete", "compact"}},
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
	{name: configMaxBytes, value: "1048588", most: maxInt},
	{name: "message.downconversion.enable", value: "true", kind: boolSetting},
	{name: "message.format.version", value: "3.0-IV1", kind: choiceSetting},
	{name: configTimestampAhead, value: "3600000"},
	{name: kafkarecord.TimestampBehind, value: maxLong},
	{name: "message.timestamp.difference.max.ms", value: maxLong},
	{name: configTimestampType, value: "CreateTime", kind: choiceSetting, choices: []string{"CreateTime", appendTime}},
	{name: "min.cleanable.dirty.ratio", value: "0.5", kind: fractionSetting, most: 1},
	{name: catalog.MinCompactionLag, value: "0"},
	{name: "min.insync.replicas", value: "1", least: 1, most: maxInt},
	{name: "preallocate", value: "false", kind: boolSetting},
	{name: "remote.log.copy.disable", value: "false", kind: boolSetting},
	{name: "remote.log.delete.on.disable", value: "false", kind: boolSetting},
	{name: configRemoteStorage, value: "false", kind: boolSetting},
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
	return "", errcode.New(errcode.InvalidConfig, fmt.Sprintf("invalid value %q for configuration %s: expected %s", value, s.name, want))
}

func (s *topicSetting) allows(choice string) bool {
	return s.choices == nil || slices.Contains(s.choices, choice)
}

// splitList returns the comma-separated elements of a value without their surrounding spaces.
func splitList(value string) []string {
	list := strings.Split(value, ",")
	for i := range list {
		list[i] = strings.TrimSpace(list[i])
	}
	return list
}

// checkSettings refuses settings that are valid one by one, but not together or not here.
func checkSettings(t *catalog.TopicChange) error {
	if t.Config[configRemoteStorage] == "true" {
		return errcode.New(errcode.InvalidConfig, configRemoteStorage+" must be false: Kafka's tiered storage is not supported")
	}
	if least, most := t.CompactionLag(); least > most {
		return errcode.New(errcode.InvalidConfig, catalog.MinCompactionLag+" must not exceed "+catalog.MaxCompactionLag)
	}
	return nil
}

// config returns the value of a setting of a topic that a client has made.
func (t *topic) config(name string) string {
	if v, ok := t.table.Topic.Config[name]; ok {
		return v
	}
	return settingNamed(name).value
}

func (t *topic) number(name string) int64 {
	n, err := strconv.ParseInt(t.config(name), 10, 64)
	if err != nil {
		return -1 // no value is stored that is none
	}
	return n
}

// setTopic gives a topic a setting, or its default back with nil.
func setTopic(t *catalog.TopicChange, name string, value *string) error {
	s := settingNamed(name)
	if s == nil {
		return errcode.New(errcode.InvalidConfig, "unknown topic config name: "+name)
	}
	if t.Config == nil {
		t.Config = map[string]string{}
	}
	if value == nil {
		delete(t.Config, name)
	} else {
		parsed, err := s.parse(*value)
		if err != nil {
			return err
		}
		t.Config[name] = parsed
	}
	switch name { // SQL sets these options too, so other settings must not reset them
	case configRetention:
		t.Options.Age = retentionOf(t.Config).Age
	case configRetentionSize:
		t.Options.Bytes = retentionOf(t.Config).Bytes
	}
	return nil
}

// retentionOf turns Kafka's settings into those of the table.
func retentionOf(config map[string]string) limit.Retention {
	r := limit.Retention{Age: limit.Duration(retentionNumber(config, configRetention)), Bytes: limit.Bytes(retentionNumber(config, configRetentionSize))}
	if r.Age > 0 {
		r.Age = limit.Duration(min(int64(r.Age), math.MaxInt64/int64(time.Millisecond)) * int64(time.Millisecond))
	}
	return r
}

// retentionNumber is 0, the server's default, for a setting that is not made.
func retentionNumber(config map[string]string, name string) int64 {
	n, err := strconv.ParseInt(config[name], 10, 64)
	switch {
	case err != nil:
		return 0
	case n < 0:
		return limit.Unlimited
	}
	return max(n, 1)
}
