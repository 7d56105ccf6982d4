package integration

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

// recordPlaces returns the key, partition and offset of the first n records of a topic, sorted.
func (s *served) recordPlaces(topic string, n int) string {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.ConsumeTopics(topic))
	must(s.t, err)
	defer client.Close()
	var all []string
	for ctx := fixture.Within(s.t, fixture.Patience); len(all) < n && ctx.Err() == nil; {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) { all = append(all, fmt.Sprintf("%s/%d/%d", r.Key, r.Partition, r.Offset)) })
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestLoadedTableHasOneOffsetPerChange(t *testing.T) {
	t.Parallel()
	c, restored := testConfig(t.TempDir()), testConfig(filepath.Join(t.TempDir(), "restored"))
	s := start(t, c)
	s.sql(`CREATE TABLE d (id INT, v INT); INSERT INTO d SELECT i, 0 FROM range(40) r(i); FLUSH TABLE d;
		CREATE MATERIALIZED VIEW m AS SELECT id, max(v) AS v FROM d GROUP BY id;
		ALTER TABLE d ADD PRIMARY KEY (id); UPDATE d SET v = 1 WHERE id < 10;
		CREATE TABLE late (id INT); INSERT INTO late VALUES (1)`)
	check := func(s *served) {
		for _, name := range []string{"d", "m"} {
			s.wantAnswer(fmt.Sprintf(`SELECT count(*)::TEXT FROM %s t JOIN CHANGES(%[1]s) c
				ON c._partition = t._partition AND c._offset = t._offset AND c.id = t.id AND c.v = t.v`, name), `[["40"]]`)
		}
		s.wantAnswer("SELECT string_agg(p, ' ' ORDER BY p) FROM (SELECT concat_ws('/', id, _partition, _offset) AS p FROM CHANGES(d))",
			`[["`+s.recordPlaces("d", 50)+`"]]`)
	}
	check(s)
	s.sql("FLUSH TABLE d")
	backup := filepath.Join(t.TempDir(), "backup")
	s.exits(0, "backup", backup, "--url", s.url)
	s.stop()
	s.exits(0, "verify", "--data", c.Server.Data)
	s.exits(0, "restore", backup, "--data", restored.Server.Data)
	check(start(t, restored))
	s = start(t, c)
	check(s)
	s.statement("ALTER TABLE late ADD PRIMARY KEY (id); DELETE FROM late") // it may have been read before the restart
	s.wantAnswer("SELECT max(_offset)::TEXT FROM CHANGES(late)", `[["2"]]`)
}

func TestAddedKeyKeepsOffsetsThatAnyNodeHasServed(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	nodes := newClockedCluster(t)
	for _, n := range nodes {
		n.kafka = fixture.FreeAddress(t)
		n.settings["server.kafka"] = n.kafka
	}
	openAll(t, nodes, 0, 0, 0)
	for i, n := range nodes {
		n.awaitMetric(fmt.Sprint("kalam_cluster_feature_version ", uint32(feature.Recovery)))
		for name, want := range map[string]string{fmt.Sprint("unread", i): "1", fmt.Sprint("read", i): "2"} {
			n.sql(fmt.Sprintf("CREATE TABLE %s (id INT) WITH (partitions = 1); INSERT INTO %[1]s VALUES (1)", name))
			if want == "2" {
				n.recordPlaces(name, 1)
			}
			n.want(n.statement("ALTER TABLE "+name+" ADD PRIMARY KEY (id); DELETE FROM "+name), "was copied")
			n.wantAnswer("SELECT max(_offset)::TEXT FROM CHANGES("+name+")", `[["`+want+`"]]`)
		}
	}
}

func TestConsumerReachesTheEndOfAnEmptyCopy(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE d (id INT) WITH (partitions = 1); ALTER TABLE d ADD PRIMARY KEY (id);
		INSERT INTO d VALUES (1); DELETE FROM d; ALTER TABLE d DROP CONSTRAINT d_pkey`)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.MaxVersions(kversion.V2_8_0()))
	must(t, err)
	defer client.Close()
	q := kmsg.NewPtrFetchRequest()
	q.Topics = []kmsg.FetchRequestTopic{{Topic: "d", Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()}}}
	reply, err := q.RequestWith(fixture.Within(t, fixture.Patience), client)
	must(t, err)
	var batch kmsg.RecordBatch
	p := reply.Topics[0].Partitions[0]
	if err := batch.ReadFrom(p.RecordBatches); err != nil || batch.NumRecords != 0 || batch.FirstOffset != 1 || p.HighWatermark != 2 {
		t.Errorf("got %+v before offset %d: %v", batch, p.HighWatermark, err)
	}
}
