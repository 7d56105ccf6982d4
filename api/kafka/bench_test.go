package kafka

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/fetch"
	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/mutation"
)

// flights makes a table like those that analytics reads, with n rows in one partition.
func (k *stack) flights(n int64) *catalog.Table {
	k.t.Helper()
	t := k.createTable("air", "flights", 1, 1,
		column("id", datum.BigInt), column("carrier", datum.Text), column("origin", datum.Text), column("destination", datum.Text),
		column("departed", datum.TimestampTZ), column("delay", datum.Integer), column("distance", datum.Double),
		column("remark", datum.Text))
	k.load(t, n, func(id int64) []datum.Value {
		return []datum.Value{
			datum.IntOf(datum.BigInt, id), datum.TextOf("KL"), datum.TextOf("AMS"), datum.TextOf("JFK"),
			datum.IntOf(datum.TimestampTZ, 1_700_000_000_000_000+id*1_000_003), datum.IntOf(datum.Integer, id%240-60),
			datum.FloatOf(datum.Double, float64(id%9000)+0.5), datum.TextOf(fmt.Sprintf("flight %d left the gate on time, more or less", id)),
		}
	})
	return t
}

// events makes a stream with n rows of three numbers and a sentence.
func (k *stack) events(n int64) {
	k.t.Helper()
	t := k.createTable("app", "events", 1, 0,
		column("at", datum.BigInt), column("user", datum.BigInt), column("total", datum.BigInt), column("text", datum.Text))
	k.load(t, n, func(i int64) []datum.Value {
		return []datum.Value{
			datum.IntOf(datum.BigInt, 1_766_554_432_000+i), datum.IntOf(datum.BigInt, i*7919%1_000_000), datum.IntOf(datum.BigInt, i*31%100_000),
			datum.TextOf("the order was sent to the customer, who asks to leave it at the door and to call before"),
		}
	})
}

// load writes n rows.
func (k *stack) load(t *catalog.Table, n int64, row func(int64) []datum.Value) {
	k.t.Helper()
	d := k.drafter(t)
	for i := int64(0); i < n; {
		var mutations []mutation.Mutation
		for end := min(n, i+1000); i < end; i++ {
			values := row(i)
			m, _, err := d.Put(mutation.Insert, values, slices.Repeat([]bool{true}, len(values)))
			if err != nil {
				k.t.Fatal(err)
			}
			mutations = append(mutations, m)
		}
		k.write(mutations)
	}
}

// BenchmarkFetch reads a topic from end to end, as requests of a consumer do, without the network.
// MB/s are those of the batches.
func BenchmarkFetch(b *testing.B) {
	k := startStack(b, nil)
	const rows = 500_000 // more than are shared between consumers
	k.flights(rows)
	k.events(rows)
	for _, topic := range []string{"app.events", "air.flights", "air.flights.changes"} {
		b.Run(topic, func(b *testing.B) {
			for b.Loop() {
				b.SetBytes(k.fetchAll(b, topic, rows))
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*rows), "ns/record")
		})
	}
}

// fetchAll returns how many bytes the batches of a topic have.
func (k *stack) fetchAll(b *testing.B, topic string, end log.Offset) (size int64) {
	b.Helper()
	ctx := identity.NewContext(b.Context(), identity.Root)
	var c fetch.Connection
	defer k.server.fetch.Disconnect(&c)
	for offset := log.Offset(0); offset < end; {
		q := kmsg.NewPtrFetchRequest()
		q.MaxBytes = 50 << 20
		q.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{fetchPartitionRequest(0, int64(offset))}}}
		r, sent, err := k.server.fetch.Fetch(ctx, &c, q)
		p := &must(r, err)(b).Topics[0].Partitions[0]
		if p.ErrorCode != errcode.None {
			b.Fatalf("code %d at offset %d", p.ErrorCode, offset)
		}
		size += int64(len(p.RecordBatches))
		_, next := offsetsOf(b, p)
		offset = log.Offset(next)
		sent()
	}
	return size
}

// BenchmarkMetadata asks for all topics of 2,000 tables, and for one after the catalog has changed.
func BenchmarkMetadata(b *testing.B) {
	k := startStack(b, nil)
	for i := range 2000 {
		k.createTable("many", fmt.Sprintf("t%d", i), 4, 1, column("id", datum.BigInt), column("name", datum.Text))
	}
	ask := func(b *testing.B, topics ...kmsg.MetadataRequestTopic) {
		q := kmsg.NewPtrMetadataRequest()
		q.Version, q.Topics = 12, topics
		k.server.admin.Metadata(identity.NewContext(b.Context(), identity.Root), "", q)
	}
	b.Run("all", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			ask(b)
		}
	})
	b.Run("one of a new catalog", func(b *testing.B) {
		now := k.state.Catalog()
		k.write(must(ddl.Edit(now).CreateNamespace(fmt.Sprint("s", now.Version()), 1).Result())(b))
		other := k.state.Catalog()
		topics := topic.NewDirectory(func() *catalog.Catalog { return now }, "", k.log.End)
		topics.Current()
		b.ReportAllocs()
		for b.Loop() {
			now, other = other, now
			topics.Current().ByName("many.t7")
		}
	})
}

// BenchmarkProduce writes records of 1 KiB in batches of up to 1 MB, as fast as they are
// acknowledged.
func BenchmarkProduce(b *testing.B) {
	for _, size := range []int{100, 1024} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			k := startStack(b, func(o *Options) { o.Logger = slog.New(slog.DiscardHandler) })
			c := k.client(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DefaultProduceTopic("bench"), kgo.MaxBufferedRecords(100_000), kgo.ProducerLinger(time.Millisecond))
			value := make([]byte, size)
			b.SetBytes(int64(size))
			for b.Loop() {
				c.Produce(b.Context(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
					if err != nil {
						b.Error(err)
					}
				})
			}
			if err := c.Flush(b.Context()); err != nil {
				b.Fatal(err)
			}
		})
	}
}

// BenchmarkProduceRows writes rows of a table with a key as a client does that does not wait.
func BenchmarkProduceRows(b *testing.B) {
	k := startStack(b, nil)
	k.sensors(1)
	c := k.client(kgo.DefaultProduceTopic("iot.sensors"), kgo.MaxBufferedRecords(100_000), kgo.ProducerLinger(time.Millisecond))
	b.ResetTimer()
	for i := range b.N {
		value := fmt.Appendf(nil, `{"id":%d,"name":"sensor %d","heat":21.5}`, i, i)
		c.Produce(b.Context(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				b.Error(err)
			}
		})
	}
	if err := c.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "rows/s")
}
