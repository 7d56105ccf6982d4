package system

import (
	"crypto/rand"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/test/manual/page"
)

// produceNoise creates a topic with the given number of MiB of incompressible records.
func (r *diskRig) produceNoise(client *kgo.Client, topic, retentionMS string, mib int) {
	r.t.Helper()
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: 1, ReplicationFactor: 1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "retention.ms", Value: &retentionMS}},
	}}
	if got, err := create.RequestWith(r.t.Context(), client); err != nil || got.Topics[0].ErrorCode != 0 {
		r.t.Fatalf("create %s: %+v, %v", topic, got, err)
	}
	r.moreNoise(client, topic, mib)
}

func (r *diskRig) moreNoise(client *kgo.Client, topic string, mib int) {
	r.t.Helper()
	var records []*kgo.Record
	for range mib * 16 {
		value := make([]byte, 64<<10)
		rand.Read(value)
		records = append(records, &kgo.Record{Topic: topic, Value: value})
	}
	if err := client.ProduceSync(r.t.Context(), records...).FirstErr(); err != nil {
		r.t.Fatal(err)
	}
}

// Three logs must shrink before writes resume: a table's by following the runbook, and two topics'
// through DeleteRecords and retention.ms. There is no space to flush any of them to Parquet in
// full.
func TestFullDiskIsFreed(t *testing.T) {
	t.Parallel()
	r := newDiskRig(t, 480, 100<<10)
	r.options.Env = append(r.options.Env, "KALAM_STORAGE_SEGMENT_BYTES=1MiB")
	r.start()
	r.sql(`CREATE SCHEMA app; CREATE TABLE app.items (id TEXT PRIMARY KEY, pad TEXT)`)
	for range 100 {
		r.insert(t.Context())
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(r.server.Kafka), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	r.produceNoise(client, "untouched", "1", 1)
	r.produceNoise(client, "lowered", "-1", 10)
	r.produceNoise(client, "deleted", "-1", 1)
	r.flush("kafka.deleted")
	r.moreNoise(client, "deleted", 10)
	if got := r.sql(`SELECT sum(bytes) > 10 << 20 FROM system.segments WHERE "table" = 'lowered'`); got != "[true];" {
		t.Errorf("system.segments lists the records of a topic: %s", got)
	}
	fill(t, r.disk, 74<<20)
	r.await("the disk is full", func() bool { return r.metric("kalam_log_disk_full") == "1" })

	remove := kmsg.NewPtrDeleteRecordsRequest()
	remove.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "deleted", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}}}
	if got, err := remove.RequestWith(t.Context(), client); err != nil || got.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("DeleteRecords: %+v, %v", got, err)
	}
	alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
	alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "lowered",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("1")}},
	}}
	if got, err := alter.RequestWith(t.Context(), client); err != nil || got.Resources[0].ErrorCode != 0 {
		t.Fatalf("IncrementalAlterConfigs: %+v, %v", got, err)
	}
	for _, b := range page.RunBy(t, "../..", "docs/operate/resources.md") {
		r.sql(strings.ReplaceAll(b.Text, "'1 hour'", "'1ms'"))
	}
	total := r.ackedCount()
	r.size = 10
	r.await("writes go on", func() bool { r.insert(t.Context()); return r.ackedCount() > total })
	r.check()
	for topic, want := range map[string]string{"untouched": "[16];", "deleted": "[16];", "lowered": "[0];"} {
		if got := r.sql(`SELECT count(*) FROM kafka.` + topic); got != want {
			t.Errorf("topic %s has %s rows, want %s", topic, got, want)
		}
	}
	r.moreNoise(client, "deleted", 1)
	r.flush("kafka.deleted")
	r.stop()
	r.verify()
}

// A table with as many partitions and shards as the open file limit is written, flushed, read, and
// replayed after a kill.
func TestFewDescriptors(t *testing.T) {
	t.Parallel()
	r := newDiskRig(t, 480, 0)
	r.options.Env = append(r.options.Env, "KALAM_SHARDING_HASH_SHARDS=1024")
	r.options.Start = func(cmd *exec.Cmd) error {
		cmd.Path, cmd.Args = "/bin/sh", append([]string{"sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh"}, cmd.Args...)
		return cmd.Start()
	}
	r.start()
	r.sql(`CREATE SCHEMA app; CREATE TABLE app.wide (id BIGINT PRIMARY KEY) WITH (partitions = 1024, sharding = 'hash')`)
	const rows = 8000
	var values []string
	for id := range rows {
		values = append(values, fmt.Sprintf("(%d)", id))
	}
	r.sql(`INSERT INTO app.wide VALUES ` + strings.Join(values, ","))
	r.server.Kill()
	r.start()
	read := func() {
		t.Helper()
		if got, want := r.sql(`SELECT count(*), sum(id)::BIGINT FROM app.wide`), fmt.Sprintf("[%d %d];", rows, rows*(rows-1)/2); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	read()
	r.flush("app.wide")
	if got := r.sql(`SELECT count(*) > 1000 FROM system.data_files`); got != "[true];" {
		t.Errorf("the flush has not written a file for each shard\n%s", r.server.Output())
	}
	read()
	r.stop()
}

// flush flushes a table and waits for completion.
func (r *diskRig) flush(table string) {
	r.t.Helper()
	r.sql(`FLUSH TABLE ` + table)
	r.await("the flush ends", func() bool {
		return r.sql(`SELECT count(*) FROM system.jobs WHERE state IN ('created', 'running')`) == "[0];"
	})
}

// The first statement is one batch, which the log rejects. The second needs temporary files.
func TestLargeStatementLeavesDiskWritable(t *testing.T) {
	r := newDiskRig(t, 480, 0)
	r.start()
	r.sql("CREATE TABLE wide (id INT PRIMARY KEY, body TEXT); CREATE TABLE dropped (id INT PRIMARY KEY)")
	r.sql("DROP TABLE dropped")
	fill(t, r.disk, 190<<20)
	r.await("the server has measured the disk", func() bool {
		free, err := strconv.ParseFloat(r.metric("kalam_log_disk_free_bytes"), 64)
		return err == nil && free < 195<<20
	})
	for _, rows := range []int{14_000, 100_000} {
		_, err := r.server.SQL(t.Context(), fmt.Sprintf("INSERT INTO wide SELECT range, repeat(md5(range::TEXT), 60) FROM range(%d)", rows))
		if err == nil || !strings.Contains(err.Error(), "disk_full") {
			t.Errorf("%d rows: %v, want a lack of disk space", rows, err)
		}
	}
	r.sql("UNDROP TABLE dropped")
	r.sql("DROP TABLE wide")
	r.sql("UNDROP TABLE wide")
	if out := r.server.Output(); strings.Contains(out, "crossed the limit") {
		t.Errorf("the disk was full:\n%s", out)
	}
}
