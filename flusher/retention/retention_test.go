package retention

import (
	"testing"
	"time"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/internal/config/limit"
	"kalamlog.dev/kalam/materializer/catalog"
)

func TestRetentionOptions(t *testing.T) {
	t.Parallel()
	const hour = limit.Duration(time.Hour)
	ofServer := limit.Retention{Age: hour, Bytes: 5000}
	unlimited := limit.Retention{Age: limit.Unlimited, Bytes: limit.Unlimited}
	for _, c := range []struct {
		name    string
		options catalog.TableOptions
		kind    catalog.TableKind
		want    limit.Retention
	}{
		{"the server's", catalog.TableOptions{}, catalog.Shared, ofServer},
		{"the table's", catalog.TableOptions{Retention: limit.Retention{Age: 60e9, Bytes: 7}}, catalog.Shared, limit.Retention{Age: 60e9, Bytes: 7}},
		{"unlimited", catalog.TableOptions{Retention: unlimited}, catalog.Shared, unlimited},
		{"a TTL", catalog.TableOptions{TTL: 1e9}, catalog.Stream, limit.Retention{Age: 1e9, Bytes: 5000}},
		{"a long TTL", catalog.TableOptions{TTL: 2 * hour}, catalog.Stream, ofServer},
		{"a TTL, else unlimited", catalog.TableOptions{TTL: 2 * hour, Retention: unlimited}, catalog.Stream, limit.Retention{Age: 2 * hour, Bytes: limit.Unlimited}},
		{"a TTL that follows the retention", catalog.TableOptions{TTL: limit.WithRetention, Retention: unlimited}, catalog.Stream, unlimited},
		{"a TTL of no stream", catalog.TableOptions{TTL: 1e9}, catalog.Shared, ofServer},
	} {
		r := New(&host.Node{Held: func(int64) bool { return false }}, Options{Retention: ofServer})
		table := &catalog.Table{ID: catalog.FirstUserTable, Kind: c.kind, Options: c.options}
		if got := r.limits(table); got != c.want {
			t.Errorf("%s: %+v, want %+v", c.name, got, c.want)
		}
	}
}

// The rows of a tiered topic leave the log long before its retention ends.
func TestLifetimeOfATieredTopic(t *testing.T) {
	t.Parallel()
	const day = limit.Duration(24 * time.Hour)
	r := New(&host.Node{Held: func(int64) bool { return false }}, Options{Retention: limit.Retention{Age: day, Bytes: 1000}, TopicTTL: limit.WithRetention})
	table := catalog.NewTopicTable("t", catalog.Topic{Partitions: 3, Config: map[string]string{catalog.RemoteStorage: "true", "local.retention.ms": "1000"}})
	if got := r.Lifetime(table); got.Age != day || got.Bytes != 3000 {
		t.Errorf("got %+v", got)
	}
	table.Options.Bytes = limit.Unlimited - 1
	if got := r.Lifetime(table); got.Bytes != limit.Unlimited {
		t.Errorf("the largest size overflows: %+v", got)
	}
	if got := r.Lifetime(&catalog.Table{Kind: catalog.Stream}); got.Age != limit.Unlimited || got.Bytes != limit.Unlimited {
		t.Errorf("the default of topics applies to a stream: %+v", got)
	}
}
