package system

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/compat/apachekafka"
	"kalamlog.dev/kalam/test/fixture"
)

func (k *killRig) produce(topic, value string) error {
	return k.kafkaClient().ProduceSync(k.t.Context(), &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr()
}

// startBroker starts Apache Kafka if KAFKA_JUDGES is set, as by make kafka-mirror, and otherwise another
// Kalam. crash kills it and starts it again.
func startBroker(t *testing.T) (address string, crash func()) {
	t.Helper()
	if judges := os.Getenv("KAFKA_JUDGES"); judges != "" {
		b, err := apachekafka.Start(t.Context(), apachekafka.Options{Jars: filepath.Join(judges, "java"), Dir: t.TempDir(), Settings: []string{
			"transaction.state.log.num.partitions=1", "broker.session.timeout.ms=2000", "broker.heartbeat.interval.ms=500",
		}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(b.Kill)
		return b.Address, func() {
			_ = syscall.Kill(b.PID(), syscall.SIGKILL)
			if err := b.Restart(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	}
	k := newKillRig(t)
	k.start()
	t.Cleanup(func() { k.server.Kill() })
	return k.server.Kafka, func() {
		k.server.Kill()
		k.start()
	}
}

func brokerClient(t *testing.T, address string, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func request(t *testing.T, c *kgo.Client, q kmsg.Request) {
	t.Helper()
	if _, err := c.Request(t.Context(), q); err != nil {
		t.Fatal(err)
	}
}

func createEvents(t *testing.T, c *kgo.Client, partitions int32, settings ...kmsg.CreateTopicsRequestTopicConfig) {
	t.Helper()
	q := kmsg.NewPtrCreateTopicsRequest()
	q.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: "events", NumPartitions: partitions, ReplicationFactor: 1, Configs: append(settings, kmsg.CreateTopicsRequestTopicConfig{Name: "retention.ms", Value: new("-1")}),
	}}
	request(t, c, q)
}

// committedRecords describes the records of each partition up to one with the value "end".
func committedRecords(t *testing.T, address, topic string, partitions int) [][]string {
	t.Helper()
	c := brokerClient(t, address, kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	all, ctx := make([][]string, partitions), fixture.Within(t, fixture.Patience)
	for open := partitions; open > 0; {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			all[r.Partition] = append(all[r.Partition], fmt.Sprintf("%#v %#v %#v %d", r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli()))
			if string(r.Value) == "end" {
				open--
			}
		})
		if ctx.Err() != nil {
			t.Fatalf("%d partitions of %s have not ended", open, topic)
		}
	}
	return all
}

// produceTransactions commits two of three transactions until ctx ends.
func produceTransactions(ctx context.Context, t *testing.T, address string) {
	for n := 0; ctx.Err() == nil; { // a crash can end a producer
		c := brokerClient(t, address, kgo.TransactionalID("producer"), kgo.DefaultProduceTopic("events"), kgo.TransactionTimeout(5*time.Second))
		for err := error(nil); err == nil && ctx.Err() == nil; n++ {
			lasting, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			if err = c.BeginTransaction(); err == nil {
				err = c.ProduceSync(lasting,
					&kgo.Record{Key: []byte(strconv.Itoa(n)), Value: []byte{}, Timestamp: time.UnixMilli(1e12 + int64(n))},
					&kgo.Record{Partition: 1, Value: []byte(strconv.Itoa(n)), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{0xff}}, {Key: "h"}}},
					&kgo.Record{Partition: 1, Key: []byte("tombstone")}).FirstErr()
			}
			if err == nil {
				err = c.EndTransaction(lasting, kgo.TransactionEndTry(n%3 > 0))
			}
			cancel()
			time.Sleep(10 * time.Millisecond)
		}
		c.Close()
	}
}

func TestMirrorSurvivesKills(t *testing.T) {
	t.Parallel()
	address, crash := startBroker(t)
	source := brokerClient(t, address, kgo.DefaultProduceTopic("events"))
	createEvents(t, source, 2)
	k := newKillRig(t, "KALAM_CLUSTER_GROUPS=2")
	k.start()
	defer func() { k.server.Kill() }()
	k.sql(`CREATE TOPIC copied WITH (partitions = 1, "group" = 2, "retention.ms" = -1)`)
	k.eventually("the source has the topic", func() bool {
		_, err := k.server.SQL(t.Context(), `CREATE MIRROR copied WITH (brokers = '`+address+`', topic = 'events')`)
		return err == nil
	})
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	load.Go(func() { produceTransactions(ctx, t, address) })
	for round := range suite.Size(2, 20) {
		const count = `SELECT count(*) FROM kafka.copied`
		before := k.text(count)
		k.eventually("the mirror continues", func() bool { return k.text(count) != before })
		if round%2 == 0 {
			crash()
		} else {
			k.server.Kill()
			k.start()
		}
	}
	stop()
	load.Wait()

	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "events", Count: 3}}
	request(t, source, grow)
	for partition := range int32(3) {
		k.eventually("the partition ends", func() bool {
			source.ForceMetadataRefresh()
			return source.ProduceSync(t.Context(), &kgo.Record{Partition: partition, Value: []byte("end")}).FirstErr() == nil
		})
	}
	k.awaitText(`SELECT count(*)::INT FROM kafka.copied WHERE value = 'end'`, `[[3]]`)
	got, want := committedRecords(t, k.server.Kafka, "copied", 3), committedRecords(t, address, "events", 3)
	if !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("the mirror has %d and %d records instead of %d and %d", len(got[0]), len(got[1]), len(want[0]), len(want[1]))
	}
	k.awaitText(`SELECT state, lag::INT FROM system.connectors`, `"running" 0`)
}

func TestMirrorStopsAtAGap(t *testing.T) {
	t.Parallel()
	address, _ := startBroker(t)
	source := brokerClient(t, address, kgo.DefaultProduceTopic("events"))
	createEvents(t, source, 1)
	send := func(values ...string) {
		for _, value := range values {
			if err := source.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	send("early")
	k := newKillRig(t)
	k.start()
	defer k.server.Kill()
	k.refuses(`CREATE MIRROR none WITH (brokers = '`+address+`')`, "UNKNOWN_TOPIC")
	k.sql(`CREATE MIRROR events WITH (brokers = '` + address + `', start = 'latest')`)
	const values = `SELECT string_agg(decode(value), ' ' ORDER BY _offset) FROM kafka.events`
	send("a")
	k.awaitText(values, `"a"`)
	if err := k.produce("events", "own"); err == nil {
		t.Error("a producer has written to the mirror")
	}
	k.sql(`ALTER MIRROR events DISABLE`)
	k.refuses(`ALTER MIRROR events SKIP`, "has not stopped")
	send("lost", "b")
	remove := kmsg.NewPtrDeleteRecordsRequest()
	remove.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "events", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 3}}}}
	request(t, source, remove)
	k.sql(`ALTER MIRROR events ENABLE`)
	k.awaitText(connectorStatus, `"stopped" "the source no longer has offset 2 of partition 0"`)
	k.sql(`ALTER MIRROR events SKIP`)
	k.awaitText(values, `"a b"`)
	k.sql(`DROP MIRROR events; INSERT INTO kafka.events (value) VALUES ('own')`)
}

func TestMirrorWaitsForTransactionsAndStopsAtLateHoles(t *testing.T) {
	t.Parallel()
	address, _ := startBroker(t)
	source := brokerClient(t, address, kgo.DefaultProduceTopic("events"), kgo.TransactionalID("producer"))
	createEvents(t, source, 1, kmsg.CreateTopicsRequestTopicConfig{Name: "cleanup.policy", Value: new("compact")},
		kmsg.CreateTopicsRequestTopicConfig{Name: "delete.retention.ms", Value: new("1")})
	begin := func(key string) {
		must(t, source.BeginTransaction())
		must(t, source.ProduceSync(t.Context(), kgo.KeyStringRecord(key, "")).FirstErr())
	}
	k := newKillRig(t)
	k.start()
	defer k.server.Kill()
	begin("a")
	k.sql(`CREATE MIRROR events WITH (brokers = '` + address + `')`)
	k.awaitText(`SELECT lag::INT, detail FROM system.connectors`, `1 "waiting for an open transaction`)
	must(t, source.EndTransaction(t.Context(), kgo.TryCommit))
	const keys = `SELECT string_agg(decode(key), ' ' ORDER BY _offset) FROM kafka.events`
	k.awaitText(keys, `"a"`)
	begin("aborted") // its offset is missing, like that of a removed tombstone
	k.awaitText(`SELECT lag_seconds > 6 FROM system.connectors`, `true`)
	must(t, source.EndTransaction(t.Context(), kgo.TryAbort))
	begin("b")
	must(t, source.EndTransaction(t.Context(), kgo.TryCommit))
	k.awaitText(connectorStatus, "may have removed tombstones at offset 2")
	k.sql(`ALTER MIRROR events SKIP`)
	k.awaitText(keys, `"a b"`)
}

func TestMirrorNoticesARestoredSource(t *testing.T) {
	t.Parallel()
	source, k, dir := newKillRig(t), newKillRig(t), t.TempDir()
	source.start()
	defer func() { source.server.Kill() }()
	k.start()
	defer k.server.Kill()
	source.sql(`CREATE TOPIC events WITH (partitions = 1); INSERT INTO kafka.events (value) VALUES ('a')`)
	source.halt()
	must(t, os.CopyFS(dir+"/data", os.DirFS(source.options.Data)))
	source.start()
	source.sql(`INSERT INTO kafka.events (value) VALUES ('lost')`)
	k.sql(`CREATE MIRROR events WITH (brokers = '` + source.server.Kafka + `')`)
	const values = `SELECT string_agg(decode(value), ' ' ORDER BY _offset) FROM kafka.events`
	k.awaitText(values, `"a lost"`)
	k.sql(`ALTER MIRROR events DISABLE`)
	source.halt()
	source.options.Data = dir + "/data"
	source.start()
	source.sql(`INSERT INTO kafka.events (value) VALUES ('b'), ('c')`)
	k.sql(`ALTER MIRROR events ENABLE`)
	k.awaitText(connectorStatus, "has lost or replaced offset 1 of partition 0")
	k.sql(`ALTER MIRROR events SKIP`)
	k.awaitText(values, `"a lost b c"`)
}

func TestMirrorSkipsOnlyWhatItHasReported(t *testing.T) {
	t.Parallel()
	address, _ := startBroker(t)
	source := brokerClient(t, address, kgo.DefaultProduceTopic("events"))
	createEvents(t, source, 2)
	lose := func(partition int32) {
		must(t, source.ProduceSync(t.Context(), &kgo.Record{Partition: partition}).FirstErr())
		remove := kmsg.NewPtrDeleteRecordsRequest()
		remove.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "events", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: partition, Offset: -1}}}}
		request(t, source, remove)
	}
	k := newKillRig(t)
	k.start()
	defer k.server.Kill()
	must(t, source.ProduceSync(t.Context(), &kgo.Record{}, &kgo.Record{Partition: 1}).FirstErr())
	k.sql(`CREATE MIRROR events WITH (brokers = '` + address + `')`)
	k.awaitText(`SELECT count(*)::INT FROM kafka.events`, `[[2]]`)
	k.sql(`ALTER MIRROR events DISABLE`)
	lose(0)
	k.sql(`ALTER MIRROR events ENABLE`)
	k.awaitText(connectorStatus, `"the source no longer has offset 1 of partition 0"`)
	lose(0)
	lose(1)
	k.sql(`ALTER MIRROR events SKIP`)
	k.awaitText(connectorStatus, `"the source no longer has offset 1 of partition 1"`)
}

func TestMirrorNoticesAGapInANewPartition(t *testing.T) {
	t.Parallel()
	address, _ := startBroker(t)
	source := brokerClient(t, address, kgo.DefaultProduceTopic("events"))
	createEvents(t, source, 1)
	must(t, source.ProduceSync(t.Context(), &kgo.Record{}).FirstErr())
	k := newKillRig(t)
	k.start()
	defer k.server.Kill()
	const count = `SELECT count(*)::INT FROM kafka.events`
	k.sql(`CREATE MIRROR events WITH (brokers = '` + address + `')`)
	k.awaitText(count, `[[1]]`)
	k.sql(`ALTER MIRROR events DISABLE`)

	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "events", Count: 2}}
	request(t, source, grow)
	source = brokerClient(t, address, kgo.DefaultProduceTopic("events"))
	for range 10 {
		must(t, source.ProduceSync(t.Context(), &kgo.Record{Partition: 1}).FirstErr())
	}
	remove := kmsg.NewPtrDeleteRecordsRequest()
	remove.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "events", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: 1, Offset: 7}}}}
	request(t, source, remove)

	k.sql(`ALTER MIRROR events ENABLE`)
	k.awaitText(connectorStatus, `"stopped" "the source no longer has offset 0 of partition 1"`)
	k.sql(`ALTER MIRROR events SKIP`)
	k.awaitText(count, `[[4]]`)
}

func TestMirrorSignsIn(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	certs(t, dir, "ca")
	certs(t, dir, "server", "127.0.0.1", "--name", "web")
	source, k := newKillRig(t), newKillRig(t)
	source.start()
	source.sql(`CREATE TOPIC events; INSERT INTO kafka.events (value) VALUES ('a');
		CREATE USER reader PASSWORD 'of the reader'; GRANT CONSUME ON kafka.events TO reader; ALTER USER root PASSWORD 'of the administrator'`)
	source.server.Kill()
	source.options.Env = []string{"KALAM_TLS_CERT=" + dir + "/web.pem", "KALAM_TLS_KEY=" + dir + "/web.key"}
	source.start()
	defer source.server.Kill()
	k.start()
	defer k.server.Kill()
	ca, err := os.ReadFile(dir + "/ca.pem")
	must(t, err)
	create := func(name, mechanism, password, trusted string) string {
		return fmt.Sprintf(`CREATE MIRROR %s WITH (brokers = '%s', topic = 'events', ca = '%s', sasl_mechanism = '%s', user = reader, password = '%s')`,
			name, source.options.Kafka, trusted, mechanism, password)
	}
	k.refuses(create("m", "PLAIN", "of the reader", ""), "certificate")
	key, err := os.ReadFile(dir + "/web.key")
	must(t, err)
	k.refuses(create("m", "PLAIN", "of the reader", string(ca)+string(key)), "free of private keys")
	k.refuses(create("m", "PLAIN", "wrong", string(ca)), "SASL_AUTHENTICATION_FAILED")
	for i, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "scram-sha-512"} {
		k.sql(create(fmt.Sprint("m", i), mechanism, "of the reader", string(ca)))
		k.awaitText(fmt.Sprint(`SELECT decode(value) FROM kafka.m`, i), `[["a"]]`)
	}
}
