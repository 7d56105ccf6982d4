package integration

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestTopicTTLInSQLAndKafka(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	const show = "DescribeConfigs v4 ResourceType=2 ResourceName=t ConfigNames=ttl -> Value=%s"
	s.sql(`CREATE TOPIC t WITH (ttl = 'retention')`)
	s.script(show, "retention")
	s.want(s.cell(`SHOW CREATE TABLE kafka.t`), "ttl = 'retention'")
	s.script("IncrementalAlterConfigs v1 ResourceType=2 ResourceName=t Name=ttl Value=30d")
	s.want(s.cell(`SHOW CREATE TABLE kafka.t`), "ttl = '30 days'")
	s.sql(`ALTER TABLE kafka.t SET (ttl = 'unlimited')`)
	s.want(s.cell(`SHOW CREATE TABLE kafka.t`), "ttl = 'unlimited'")
	s.sql(`ALTER TABLE kafka.t RESET (ttl)`)
	s.script(show+" Source=5", "unlimited")
	s.want(s.statement(`ALTER TABLE kafka.t SET (ttl = 'soon')`), "'retention' or 'unlimited'")
	s.want(s.statement(`CREATE TABLE u (id int) WITH (type = 'stream', ttl = 'retention')`), "is not a duration")
}

func TestLogDirsCountDataFiles(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TOPIC wide WITH (partitions = 20)`) // partitions 1 and 17 share one of the table
	s.script(`Produce v9 Topic=wide Partition=1 Records={Values=[a b c]}
Produce v9 Topic=wide Partition=17 Records={Values=d}
Produce v9 Topic=wide Partition=2 Records={Values=[e f g h]}`)
	c := s.kafkaClient()
	sizes := func() map[int32]int64 {
		q := kmsg.NewPtrDescribeLogDirsRequest()
		q.Topics = []kmsg.DescribeLogDirsRequestTopic{{Topic: "wide", Partitions: []int32{0, 1, 2, 17}}}
		r, err := q.RequestWith(t.Context(), c.SeedBrokers()[0]) // the client would drop the totals
		if err != nil {
			t.Fatal(err)
		}
		dir, all := r.Dirs[0], map[int32]int64{}
		if dir.UsableBytes <= 0 || dir.TotalBytes < dir.UsableBytes {
			t.Errorf("%d of %d bytes are usable", dir.UsableBytes, dir.TotalBytes)
		}
		for _, p := range dir.Topics[0].Partitions {
			all[p.Partition] = p.Size
		}
		return all
	}
	before := sizes()
	s.sql(`FLUSH TABLE kafka.wide`)
	s.await(`SELECT count(*) FROM system.data_files`, "1")
	file, err := strconv.ParseInt(s.cell(`SELECT bytes FROM system.data_files`), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	after := sizes()
	for partition, records := range map[int32]int64{0: 0, 1: 3, 2: 4, 17: 1} {
		if grown, want := after[partition]-before[partition], file*records/8; grown != want {
			t.Errorf("partition %d has grown by %d bytes, want %d", partition, grown, want)
		}
	}
}

func TestRowsExpireOnlyAfterALaggingViewHasReadThem(t *testing.T) {
	t.Parallel()
	const records, batch = 3000, 500
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TOPIC t WITH (partitions = 1, ttl = 'retention')`)
	s.sql(`CREATE MATERIALIZED VIEW v WITH (budget = 1) AS SELECT key, count(*) AS n FROM kafka.t GROUP BY key`)
	for i := 0; i < records; i += batch {
		s.sql(fmt.Sprintf(`INSERT INTO kafka.t (key, value) SELECT encode(range::text), encode('v') FROM range(%d, %d)`, i, i+batch))
	}
	s.script("DeleteRecords v2 Topic=t Partition=0 Offset=%d", records)
	compact := func() {
		s.await(fmt.Sprintf(`SELECT state FROM system.jobs WHERE id = '%s'`, s.cell(`COMPACT TABLE kafka.t`)), "completed")
	}
	compact()
	s.await(`SELECT pending FROM system.materialized_views`, "0")
	if got := s.cell(`SELECT sum(n) FROM v`); got != strconv.Itoa(records) {
		t.Errorf("the view counts %s of %d records", got, records)
	}
	s.until("the rows have expired", func() bool {
		compact()
		return s.cell(`SELECT count(*) FROM kafka.t`) == "0"
	})
}
