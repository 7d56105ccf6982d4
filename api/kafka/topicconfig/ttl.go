package topicconfig

import (
	"cmp"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/define/option"
	"kalamlog.dev/kalam/query/parse"
)

// configTTL is the only setting that Apache Kafka lacks. It is the table option ttl, and takes the same
// values.
const configTTL = "ttl"

// setTTL changes the TTL. A nil value restores the server's default.
func setTTL(t *catalog.TopicChange, value *string) error {
	if value == nil {
		t.Options.TTL = 0
		return nil
	}
	ttl, err := option.TopicTTL(parse.Option{Name: configTTL, Value: strings.TrimSpace(*value)})
	if err != nil {
		return errcode.Errorf(errcode.InvalidConfig,
			"invalid value %q for configuration %s: expected retention, unlimited or a duration such as 30d", *value, configTTL)
	}
	t.Options.TTL = ttl
	return nil
}

// describeTTL describes the TTL of a topic. The server's default never shortens the retention, but a
// topic's own TTL does. The default is therefore shown as at least the retention, so that a client that
// writes the settings back loses no records.
func describeTTL(t *catalog.Table, defaults Defaults) kmsg.DescribeConfigsResponseResourceConfig {
	ttl := cmp.Or(t.Options.TTL, defaults.TTL, limit.Unlimited)
	if t.Options.TTL == 0 && ttl != limit.WithRetention {
		if t.Topic.KeepsAll() {
			ttl = limit.Unlimited
		} else if t.Topic.Deletes() {
			ttl = max(ttl, t.Options.Retention.Or(defaults.Retention).Age)
		}
	}
	text := time.Duration(ttl).String()
	switch ttl {
	case limit.Unlimited:
		text = "unlimited"
	case limit.WithRetention:
		text = "retention"
	}
	return describe(t, configTTL, text, t.Options.TTL != 0)
}
