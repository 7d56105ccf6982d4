package integration

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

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
		ALTER TABLE d ADD PRIMARY KEY (id); UPDATE d SET v = 1 WHERE id < 10`)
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
	check(start(t, c))
}

// fetchAt sends one Fetch request for a partition.
func (s *served) fetchAt(topic string, partition int32, offset int64) *kmsg.FetchResponseTopicPartition {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.MaxVersions(kversion.V2_8_0()))
	must(s.t, err)
	defer client.Close()
	q, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, 1<<20
	q.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	reply, err := q.RequestWith(fixture.Within(s.t, fixture.Patience), client)
	must(s.t, err)
	return &reply.Topics[0].Partitions[0]
}

// tableSink keeps the keys of a topic's rows, with their partitions.
type tableSink struct {
	topic   string
	offsets [3]int64
	keys    map[string]bool
}

func (k *tableSink) catchUp(s *served) {
	for i := range k.offsets {
		s.until("the sink has reached the end", func() bool {
			reply := s.fetchAt(k.topic, int32(i), k.offsets[i])
			read, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: k.offsets[i]}, reply, kgo.DefaultDecompressor(), nil)
			must(s.t, read.Err)
			for _, r := range read.Records {
				key := fmt.Sprintf("%d/%q", i, r.Key)
				if k.keys[key] = true; r.Value == nil {
					delete(k.keys, key)
				}
			}
			k.offsets[i] = next
			return next == reply.HighWatermark
		})
	}
}

func TestSinkGetsTheDeletionsAroundAChangeOfKey(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql("CREATE TABLE d (id INT, v INT) WITH (partitions = 3); ALTER TABLE d ADD PRIMARY KEY (id); INSERT INTO d SELECT i, 0 FROM range(30) r(i)")
	sinks := []*tableSink{{topic: "default.d", keys: map[string]bool{}}, {topic: "default.d.avro", keys: map[string]bool{}}}
	for _, k := range sinks {
		k.catchUp(s)
	}
	s.sql(`UPDATE d SET v = 1; DELETE FROM d WHERE id < 5; BEGIN; ALTER TABLE d DROP CONSTRAINT d_pkey; UPDATE d SET v = 2;
		DELETE FROM d WHERE id < 15; UPDATE d SET id = 99 WHERE id = 15; INSERT INTO d VALUES (7, 3); ALTER TABLE d ADD PRIMARY KEY (id); COMMIT`)
	unread := sinks[0].offsets[0]
	for _, k := range sinks {
		fresh := &tableSink{topic: k.topic, keys: map[string]bool{}}
		k.catchUp(s)
		fresh.catchUp(s)
		if len(k.keys) != 16 || !maps.Equal(k.keys, fresh.keys) {
			t.Errorf("%s: got %v, want %v", k.topic, k.keys, fresh.keys)
		}
	}
	s.statement("PURGE FROM d WHERE id = 0")
	if code := s.fetchAt("d", 0, unread).ErrorCode; code != kerr.OffsetOutOfRange.Code {
		t.Errorf("erased deletions give error %d", code)
	}
}

func TestSinkLosesTheFormerKeys(t *testing.T) {
	t.Parallel()
	const (
		drop   = "ALTER TABLE d DROP CONSTRAINT d_pkey;"
		newKey = "BEGIN;" + drop + "ALTER TABLE d ADD PRIMARY KEY (v); COMMIT;"
	)
	for name, sql := range map[string]string{
		"other column":    newKey,
		"two columns":     "BEGIN;" + drop + "ALTER TABLE d ADD PRIMARY KEY (id, v); COMMIT",
		"no key":          drop,
		"converted key":   "ALTER TABLE d ALTER id TYPE TEXT USING id::TEXT",
		"two changes":     drop + "UPDATE d SET w = 2; ALTER TABLE d ADD PRIMARY KEY (v)",
		"from data files": newKey,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, testConfig(t.TempDir()))
			s.sql(`CREATE TABLE d (id INT, v INT, w INT) WITH (partitions = 3); ALTER TABLE d ADD PRIMARY KEY (id);
				INSERT INTO d SELECT i, i + 20, 0 FROM range(30) r(i); UPDATE d SET w = 1; DELETE FROM d WHERE id = 3`)
			sinks := []*tableSink{{topic: "default.d", keys: map[string]bool{}}, {topic: "default.d.avro", keys: map[string]bool{}}}
			for _, k := range sinks {
				k.catchUp(s)
			}
			if name == "from data files" {
				s.sql("ALTER TABLE d SET (retention = '1ms')")
				s.trimLog("d", "61")
			}
			s.sql(sql)
			for _, k := range sinks {
				fresh := &tableSink{topic: k.topic, keys: map[string]bool{}}
				k.catchUp(s)
				fresh.catchUp(s)
				if len(k.keys) != 29 || !maps.Equal(k.keys, fresh.keys) {
					t.Errorf("%s: got %v, want %v", k.topic, k.keys, fresh.keys)
				}
			}
		})
	}
}

func TestSinkLearnsOfErasedTombstones(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE d (id INT, v INT) WITH (partitions = 1); ALTER TABLE d ADD PRIMARY KEY (id);
		INSERT INTO d VALUES (1, 11), (2, 12), (3, 13); BEGIN; ALTER TABLE d DROP CONSTRAINT d_pkey, ADD PRIMARY KEY (v); COMMIT`)
	end := s.fetchAt("d", 0, 0).HighWatermark
	s.purge("PURGE FROM d WHERE id = 1")
	for offset, lost := range map[int64]bool{0: false, 3: true, 5: true, end - 3: false, end: false} {
		if code := s.fetchAt("d", 0, offset).ErrorCode; lost && code != kerr.OffsetOutOfRange.Code || !lost && code != 0 {
			t.Errorf("offset %d gives error %d", offset, code)
		}
	}
	if code := s.fetchAt("d.changes", 0, 3).ErrorCode; code != 0 {
		t.Errorf("the topic without tombstones gives error %d", code)
	}
}

func TestSinkNeedsNoTombstonesOfAnEmptyTable(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE d (id INT, v INT) WITH (partitions = 1); ALTER TABLE d ADD PRIMARY KEY (id);
		INSERT INTO d VALUES (1, 11); DELETE FROM d WHERE id = 1; BEGIN; ALTER TABLE d DROP CONSTRAINT d_pkey, ADD PRIMARY KEY (v); COMMIT`)
	s.purge("PURGE FROM d WHERE id = 1")
	for offset, want := range map[int64]int16{1: kerr.OffsetOutOfRange.Code, 2: 0} { // before and after the deletion
		if code := s.fetchAt("d", 0, offset).ErrorCode; code != want {
			t.Errorf("offset %d gives error %d", offset, code)
		}
	}
}

func TestKeysThatRemainGetNoTombstones(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE d (id INT, v BIGINT) WITH (partitions = 1); ALTER TABLE d ADD PRIMARY KEY (id);
		INSERT INTO d VALUES (1, 2), (2, 3), (3, 4); BEGIN; ALTER TABLE d DROP CONSTRAINT d_pkey, ADD PRIMARY KEY (v); COMMIT`)
	read, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: 3}, s.fetchAt("d", 0, 3), kgo.DefaultDecompressor(), nil)
	if r := read.Records; len(r) != 1 || string(r[0].Key) != "1" || r[0].Value != nil {
		t.Errorf("got %d records, want one tombstone for the key 1: %v", len(r), read.Err)
	}
}

func TestConsumerReachesTheEndOfAnEmptyCopy(t *testing.T) {
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	s.sql(`CREATE TABLE d (id INT) WITH (partitions = 1); ALTER TABLE d ADD PRIMARY KEY (id);
		INSERT INTO d VALUES (1); DELETE FROM d; ALTER TABLE d DROP CONSTRAINT d_pkey`)
	var batch kmsg.RecordBatch
	p := s.fetchAt("d", 0, 0)
	if err := batch.ReadFrom(p.RecordBatches); err != nil || batch.NumRecords != 0 || batch.FirstOffset != 3 || p.HighWatermark != 4 {
		t.Errorf("got %+v before offset %d: %v", batch, p.HighWatermark, err)
	}
}
