package topicconfig

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Set validates and changes a setting. A nil value restores its default.
func Set(t *catalog.TopicChange, name string, value *string) error {
	if name == configTTL {
		return setTTL(t, value)
	}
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

// Replace sets the given settings, and resets all others to their defaults. It keeps a TTL that is not
// given, because programs that were written for Apache Kafka do not know that setting.
func Replace(t *catalog.TopicChange, configs []kmsg.AlterConfigsRequestResourceConfig) error {
	clear(t.Config)
	for _, c := range configs {
		if err := Set(t, c.Name, c.Value); err != nil {
			return err
		}
	}
	t.Options.Retention = retentionOf(t.Config)
	return Check(t)
}

// Alter applies incremental changes in order.
func Alter(t *catalog.TopicChange, configs []kmsg.IncrementalAlterConfigsRequestResourceConfig) error {
	for i := range configs {
		value, err := alteredValue(t, &configs[i])
		if err != nil {
			return err
		}
		if err := Set(t, configs[i].Name, value); err != nil {
			return err
		}
	}
	return Check(t)
}

// alteredValue is what a setting becomes, nil for its default.
func alteredValue(t *catalog.TopicChange, c *kmsg.IncrementalAlterConfigsRequestResourceConfig) (*string, error) {
	if c.Op == kmsg.IncrementalAlterConfigOpDelete {
		return nil, nil //nolint:nilnil // no value is the default
	}
	if c.Value == nil {
		return nil, errcode.New(errcode.InvalidConfig, "a null value for configuration "+c.Name)
	}
	if c.Op == kmsg.IncrementalAlterConfigOpSet {
		return c.Value, nil
	}
	if c.Op != kmsg.IncrementalAlterConfigOpAppend && c.Op != kmsg.IncrementalAlterConfigOpSubtract {
		return nil, errcode.New(errcode.InvalidRequest, "unknown operation for configuration "+c.Name)
	}
	s := settingNamed(c.Name)
	if s == nil || s.kind != choicesSetting {
		return nil, errcode.New(errcode.InvalidConfig, "configuration "+c.Name+" is no list")
	}
	now, ok := t.Config[c.Name]
	if !ok {
		now = s.value
	}
	list := strings.FieldsFunc(now, func(r rune) bool { return r == ',' })
	for _, one := range splitList(*c.Value) {
		list = slices.DeleteFunc(list, func(other string) bool { return other == one })
		if c.Op == kmsg.IncrementalAlterConfigOpAppend {
			list = append(list, one)
		}
	}
	return new(strings.Join(list, ",")), nil
}

// Check refuses settings that are valid one by one, but not together.
func Check(t *catalog.TopicChange) error {
	if t.IsTiered() && t.Compacts() {
		return errcode.New(errcode.InvalidConfig, catalog.RemoteStorage+" must be false for a compacted topic")
	}
	for _, total := range []string{configRetention, configRetentionSize} {
		if most := t.Number(total, -1); t.IsTiered() && most >= 0 && t.Number("local."+total, 0) > most {
			return errcode.New(errcode.InvalidConfig, "local."+total+" must not exceed "+total)
		}
	}
	if least, most := t.CompactionLag(); least > most {
		return errcode.New(errcode.InvalidConfig, catalog.MinCompactionLag+" must not exceed "+catalog.MaxCompactionLag)
	}
	return nil
}

// retentionOf turns Kafka's settings into those of the table.
func retentionOf(config map[string]string) limit.Retention {
	r := limit.Retention{Age: limit.Duration(retentionNumber(config, configRetention)), Bytes: limit.Bytes(retentionNumber(config, configRetentionSize))}
	if r.Age > 0 && r.Age < limit.Unlimited {
		r.Age = limit.Duration(min(int64(r.Age), math.MaxInt64/int64(time.Millisecond)) * int64(time.Millisecond))
	}
	return r
}

// retentionNumber returns 0, which selects the server's default, if the setting is absent.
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
