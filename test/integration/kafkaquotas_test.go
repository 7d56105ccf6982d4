package integration

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kalamlog.dev/kalam/internal/format/recordbatch"
)

// alterQuota sets a quota, or removes it if the value is 0. It returns the error code and message.
func (s *served) alterQuota(entity string, name *string, key string, value float64) string {
	q := kmsg.NewPtrAlterClientQuotasRequest()
	q.Entries = []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: entity, Name: name}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: key, Value: value, Remove: value == 0}},
	}}
	r, err := q.RequestWith(s.t.Context(), s.kafkaClient())
	must(s.t, err)
	if e := r.Entries[0]; e.ErrorCode != 0 {
		return kerr.TypedErrorForCode(e.ErrorCode).Message + ": " + *e.ErrorMessage
	}
	return "done"
}

func (s *served) wantQuotas(entity string, match kmsg.QuotasMatchType, want string) {
	s.t.Helper()
	q := kmsg.NewPtrDescribeClientQuotasRequest()
	q.Components = []kmsg.DescribeClientQuotasRequestComponent{{EntityType: entity, MatchType: match, Match: new("ann")}}
	r, err := q.RequestWith(s.t.Context(), s.kafkaClient())
	must(s.t, err)
	var all []string
	for _, e := range r.Entries {
		name := "default"
		if e.Entity[0].Name != nil {
			name = *e.Entity[0].Name
		}
		for _, v := range e.Values {
			all = append(all, fmt.Sprint(name, ":", v.Key, "=", v.Value))
		}
	}
	if got := strings.Join(all, " "); got != want {
		s.t.Errorf("got the quotas %q, want %q", got, want)
	}
}

func TestClientQuotasAreLimitsOfUsers(t *testing.T) {
	t.Parallel()
	s, ann := start(t, testConfig(t.TempDir())), new("ann")
	s.sql("CREATE USER ann WITH (consumer_byte_rate = '2KiB')")
	s.want(s.alterQuota("user", ann, "producer_byte_rate", 1000), "done")
	s.want(s.alterQuota("user", nil, "consumer_byte_rate", 5000), "done")
	s.wantQuotas("user", kmsg.QuotasMatchTypeExact, "ann:producer_byte_rate=1000 ann:consumer_byte_rate=2048")
	s.wantQuotas("user", kmsg.QuotasMatchTypeDefault, "default:consumer_byte_rate=5000")
	s.wantQuotas("client-id", kmsg.QuotasMatchTypeAny, "")

	s.want(s.alterQuota("user", ann, "consumer_byte_rate", 0), "done")
	s.want(s.alterQuota("client-id", ann, "producer_byte_rate", 1), "INVALID_REQUEST: quotas apply only to a user")
	s.want(s.alterQuota("user", ann, "request_percentage", 1), `INVALID_REQUEST: the quota "request_percentage" is not supported`)
	s.want(s.alterQuota("user", ann, "producer_byte_rate", 1.5), "INVALID_REQUEST: producer_byte_rate must be")
	s.want(s.alterQuota("user", new("bob"), "producer_byte_rate", 1), "does not exist")
	s.want(s.alterQuota("user", new("public"), "producer_byte_rate", 1), "INVALID_REQUEST: role")
	const all = "default:consumer_byte_rate=5000 ann:producer_byte_rate=1000"
	s.wantQuotas("user", kmsg.QuotasMatchTypeAny, all)

	dump, _ := s.succeed("", "dump")
	restored := start(t, testConfig(t.TempDir()))
	restored.succeed(dump, "sql")
	restored.wantQuotas("user", kmsg.QuotasMatchTypeAny, all)
}

func TestByteRatesThrottleClients(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql("CREATE TOPIC paced; ALTER ROLE public SET (producer_byte_rate = 1000, consumer_byte_rate = 1000)")
	client := func() *kgo.Broker { return s.kafkaClient(kgo.MaxVersions(kversion.V2_8_0())).SeedBrokers()[0] }
	for range 2 {
		q := kmsg.NewPtrProduceRequest()
		batch := recordbatch.New([]recordbatch.Record{{Value: bytes.Repeat([]byte("x"), 3000)}})
		q.Topics = []kmsg.ProduceRequestTopic{{Topic: "paced", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
		r, err := q.RequestWith(t.Context(), client())
		must(t, err)
		if code := r.Topics[0].Partitions[0].ErrorCode; code != 0 || r.ThrottleMillis < 2000 {
			t.Errorf("Produce returns error %d and a wait of %d ms", code, r.ThrottleMillis)
		}
	}
	q, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.PartitionMaxBytes = 1 << 20
	q.Topics = []kmsg.FetchRequestTopic{{Topic: "paced", Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	r, err := q.RequestWith(t.Context(), client())
	must(t, err)
	if r.ThrottleMillis < 2000 || r.ThrottleMillis > 3000 { // it has only the first batch
		t.Errorf("Fetch returns %d bytes and a wait of %d ms", len(r.Topics[0].Partitions[0].RecordBatches), r.ThrottleMillis)
	}
}
