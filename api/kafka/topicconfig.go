package kafka

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/limit"
	"kalamlog.dev/kalam/materializer"
)

// The settings of topics that mean something here.
const (
	configCleanup        = "cleanup.policy"
	configRetention      = "retention.ms"
	configRetentionSize  = "retention.bytes"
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
	// the values of one that is a choice
	choices []string
}

// settingKind is what values a setting takes.
type settingKind uint8

const (
	wholeSetting settingKind = iota // a whole number from -1 on
	fractionSetting
	boolSetting
	choiceSetting
	choicesSetting // several, with commas between them
)

// topicSettings lists them. What has no meaning here is kept and shown, since tools set it: how a
// log is cut into files, for example, is not up to its topics.
var topicSettings = []topicSetting{
	{name: configCleanup, value: "delete", kind: choicesSetting, choices: []string{"delete", "compact"}},
	{name: materializer.TopicCompression, value: "producer", kind: choiceSetting, choices: []string{"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"}},
	{name: "delete.retention.ms", value: "86400000"},
	{name: "file.delete.delay.ms", value: "60000"},
	{name: "flush.messages", value: "9223372036854775807"},
	{name: "flush.ms", value: "9223372036854775807"},
	{name: "follower.replication.throttled.replicas", kind: choicesSetting},
	{name: "index.interval.bytes", value: "4096"},
	{name: "leader.replication.throttled.replicas", kind: choicesSetting},
	{name: "max.compaction.lag.ms", value: "9223372036854775807"},
	{name: configMaxBytes, value: "1048588"},
	{name: "message.downconversion.enable", value: "true", kind: boolSetting},
	{name: configTimestampAhead, value: "3600000"},
	{name: "message.timestamp.before.max.ms", value: "9223372036854775807"},
	{name: "message.timestamp.difference.max.ms", value: "9223372036854775807"},
	{name: configTimestampType, value: "CreateTime", kind: choiceSetting, choices: []string{"CreateTime", appendTime}},
	{name: "min.cleanable.dirty.ratio", value: "0.5", kind: fractionSetting},
	{name: "min.compaction.lag.ms", value: "0"},
	{name: "min.insync.replicas", value: "1"},
	{name: "preallocate", value: "false", kind: boolSetting},
	{name: configRetentionSize, value: "-1"},
	{name: configRetention, value: "604800000"},
	{name: "segment.bytes", value: "1073741824"},
	{name: "segment.index.bytes", value: "10485760"},
	{name: "segment.jitter.ms", value: "0"},
	{name: "segment.ms", value: "604800000"},
	{name: "unclean.leader.election.enable", value: "false", kind: boolSetting},
}

func settingNamed(name string) *topicSetting {
	i := slices.IndexFunc(topicSettings, func(s topicSetting) bool { return s.name == name })
	if i < 0 {
		return nil
	}
	return &topicSettings[i]
}

// takes reports whether the value is one of the setting's.
func (s *topicSetting) takes(value string) bool {
	switch s.kind {
	case wholeSetting:
		n, err := strconv.ParseInt(value, 10, 64)
		return err == nil && n >= -1
	case fractionSetting:
		f, err := strconv.ParseFloat(value, 64)
		return err == nil && f >= 0 && f <= 1
	case boolSetting:
		return value == "true" || value == "false"
	case choiceSetting:
		return slices.Contains(s.choices, value)
	case choicesSetting:
		for one := range strings.SplitSeq(value, ",") {
			if s.choices != nil && !slices.Contains(s.choices, one) {
				return false
			}
		}
	}
	return true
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
func setTopic(t *materializer.TopicChange, name string, value *string) error {
	s := settingNamed(name)
	switch {
	case s == nil:
		return refuse(errInvalidConfig, "unknown topic config name: "+name)
	case value != nil && !s.takes(*value):
		return refuse(errInvalidConfig, "invalid value "+strconv.Quote(*value)+" for configuration "+name)
	}
	if t.Config == nil {
		t.Config = map[string]string{}
	}
	if value == nil {
		delete(t.Config, name)
	} else {
		t.Config[name] = *value
	}
	t.Options.Retention = retentionOf(t.Config)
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
