package integration

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/testkit/s3test"
	"kalamlog.dev/kalam/test/fixture"
)

const (
	localBudget  = 2 << 20
	totalBudget  = 4 * localBudget
	valueBytes   = 1000
	segmentCount = `SELECT count(*) FROM system.data_files WHERE strategy = 'segment'`
	localStart   = `SELECT max(start_offset) FROM system.log_starts WHERE partition = 32768`
	// briefly makes every batch leave the log within seconds.
	briefly = `"retention.ms" = -1, "segment.ms" = 1, "local.retention.ms" = 1000`
)

// The time of a record in milliseconds is firstTime plus its number.
var firstTime = time.Now().Add(-time.Hour).UnixMilli()

func (r *remoteRig) startTiered(t *testing.T, c *config.Config, options string) *served {
	c.Storage.SegmentBytes, c.S3.CacheBytes = 1<<20, 1<<20
	s := start(t, *c)
	s.script("CreateTopics v7 Topic=cold NumPartitions=1 ReplicationFactor=1 Name=remote.storage.enable Value=true -> Error=INVALID_CONFIG")
	s.sql(s3test.CreateStorage("lake", r.proxy.Endpoint, r.folder))
	s.sql(`CREATE TOPIC cold WITH (partitions = 1, "remote.storage.enable" = true, ` + options + `)`)
	return s
}

func (r *remoteRig) segments(t *testing.T) []string {
	return slices.DeleteFunc(r.Keys(t, r.folder), func(key string) bool { return !strings.HasSuffix(key, ".segment") })
}

// valueOf returns the incompressible value of a record.
func valueOf(n int) []byte {
	value := make([]byte, valueBytes)
	_, _ = rand.NewChaCha8([32]byte{byte(n), byte(n >> 8), byte(n >> 16)}).Read(value)
	return value
}

func (s *served) kafkaClient(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(s.kafka), kgo.DefaultProduceTopic("cold"), kgo.DisableClientMetrics())...)
	must(s.t, err)
	s.t.Cleanup(c.Close)
	return c
}

// produceNumbers writes the records from first to before end, and flushes them.
func (s *served) produceNumbers(c *kgo.Client, first, end int) {
	var records []*kgo.Record
	for n := first; n < end; n++ {
		records = append(records, &kgo.Record{Key: []byte(strconv.Itoa(n)), Value: valueOf(n), Timestamp: time.UnixMilli(firstTime + int64(n))})
	}
	must(s.t, c.ProduceSync(s.t.Context(), records...).FirstErr())
	s.sql(`FLUSH TABLE kafka.cold`)
}

// wantNumbers consumes committed records from the start, and expects those from first to before end.
func (s *served) wantNumbers(first, end int) {
	s.t.Helper()
	c := s.kafkaClient(kgo.ConsumeTopics("cold"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer c.Close()
	ctx, cancel := context.WithTimeout(s.t.Context(), fixture.Patience)
	defer cancel()
	for n := first; n < end; {
		fetches := c.PollFetches(ctx)
		must(s.t, fetches.Err())
		for _, r := range fetches.Records() {
			if string(r.Key) != strconv.Itoa(n) || !slices.Equal(r.Value, valueOf(n)) || r.Timestamp.UnixMilli() != firstTime+int64(n) {
				s.t.Fatalf("offset %d has the key %s, want record %d", r.Offset, r.Key, n)
			}
			n++
		}
	}
}

// loggedBytes returns the size of the segments of the first table of a data directory.
func loggedBytes(data string) (bytes int64) {
	_ = filepath.WalkDir(filepath.Join(data, "segments", "1000"), func(_ string, e fs.DirEntry, err error) error {
		if err == nil {
			if info, err := e.Info(); err == nil {
				bytes += info.Size()
			}
		}
		return nil
	})
	return bytes
}

// firstWithin returns the first offset of the newest remote segments that fit into budget together with
// the active segment of the log. The sizes of segments depend on how the batches have arrived.
func (s *served) firstWithin(budget int) int {
	s.t.Helper()
	const active = ` FROM system.segments WHERE "table" = 'cold' AND batches AND NOT sealed`
	s.await(`SELECT max((offsets->'32768'->>'last')::BIGINT) + 1 FROM system.data_files WHERE strategy = 'segment'`, s.cell(`SELECT base_offset`+active))
	first, err := strconv.Atoi(s.cell(fmt.Sprintf(`
		WITH remote AS (SELECT (offsets->'32768'->>'first')::BIGINT AS base, bytes FROM system.data_files WHERE strategy = 'segment')
		SELECT min(base) FROM (SELECT base, sum(bytes) OVER (ORDER BY base DESC) AS kept FROM remote) newest
		WHERE kept + %s <= %d`, s.cell(`SELECT bytes`+active), budget)))
	must(s.t, err)
	return first
}

func testTieredTopic(t *testing.T, r *remoteRig) {
	const records = 10 * localBudget / valueBytes
	c := testConfig(t.TempDir())
	c.Cluster.Raft = fixture.FreeAddress(t)
	s := r.startTiered(t, &c, fmt.Sprint(`"local.retention.bytes" = `, localBudget))
	producer := s.kafkaClient()
	for _, part := range [][2]int{{0, records / 2}, {records / 2, records}} {
		s.produceNumbers(producer, part[0], part[1])
		s.until("the log has shrunk", func() bool { return loggedBytes(c.Server.Data) < 2*localBudget })
	}
	s.wantNumbers(0, records)
	s.script(`ListOffsets v7 Topic=cold Timestamp=-2 -> Offset=0
ListOffsets v7 Topic=cold Timestamp=%d -> Offset=5000
ListOffsets v7 Topic=cold Timestamp=-3 -> Offset=%d`, firstTime+5000, records-1)
	s.wantAnswer(`SELECT count(*) FROM kafka.cold`, fmt.Sprintf("[[%d]]", records))

	n := newClockedNode(t, map[string]string{
		"cluster.node_id": "2", "cluster.peers": "1=" + c.Cluster.Raft, "cluster.raft": fixture.FreeAddress(t),
		"cluster.join": "true", "s3.metadata_lookup": "false", "cluster.groups": "1", "storage.segment_bytes": "1MiB",
	})
	must(t, n.open(0))
	n.until("the new node has only the local part", func() bool { return loggedBytes(n.settings["server.data"]) < 2*localBudget })
	s.exits(0, "verify", "--url", s.url)

	first := s.firstWithin(totalBudget)
	s.script(`IncrementalAlterConfigs v1 ResourceType=2 ResourceName=cold Name=retention.bytes Value=%d`, totalBudget)
	s.await(`SELECT min((offsets->'32768'->>'first')::BIGINT) FROM system.data_files WHERE strategy = 'segment'`, strconv.Itoa(first))
	s.script("Fetch v12 Topic=cold FetchOffset=%d -> Error=OFFSET_OUT_OF_RANGE", first-1)
	s.wantNumbers(first, records)

	s.sql(`CREATE TABLE other (id INT PRIMARY KEY); DROP TOPIC cold; PURGE FROM other WHERE false`)
	s.await(`SELECT state FROM system.jobs WHERE kind = 'purge'`, "completed")
	if left := r.segments(t); len(left) > 0 {
		t.Errorf("the purge has left %v", left)
	}
}

func testTieredTransactions(t *testing.T, r *remoteRig) {
	c := testConfig(t.TempDir())
	s := r.startTiered(t, &c, briefly)
	producer := s.kafkaClient(kgo.TransactionalID("tiered"))
	const aborted = 101 // the state forgets a hundred at a time
	for i := range aborted + 1 {
		must(t, producer.BeginTransaction())
		if i < aborted {
			must(t, producer.ProduceSync(t.Context(), kgo.StringRecord("aborted")).FirstErr())
		} else {
			s.produceNumbers(producer, 0, 10)
		}
		must(t, producer.EndTransaction(t.Context(), i == aborted))
	}
	for next := 10; next < 30; next += 10 { // retention must pass the transactions twice
		s.produceNumbers(s.kafkaClient(), next, next+10)
		s.await(`SELECT count(*) FROM kafka.cold`, strconv.Itoa(next+10))
		s.sql(`FLUSH TABLE kafka.cold`)
		s.await(localStart, strconv.Itoa(2*aborted+next+11))
	}
	s.wantNumbers(0, 30)
}

// The lost segment has the marker that aborts the transaction before it.
func testTieredGap(t *testing.T, r *remoteRig) {
	c := testConfig(t.TempDir())
	s := r.startTiered(t, &c, briefly)
	producer := s.kafkaClient(kgo.TransactionalID("tiered"))
	upload := func(end int) {
		s.await(`SELECT max((offsets->'32768'->>'last')::BIGINT) + 1 FROM system.data_files WHERE strategy = 'segment'`, strconv.Itoa(end))
	}
	commit := func(first int) {
		must(t, producer.BeginTransaction())
		s.produceNumbers(producer, first, first+10)
		must(t, producer.EndTransaction(t.Context(), true))
	}
	commit(0)
	upload(11)
	must(t, producer.BeginTransaction())
	must(t, producer.ProduceSync(t.Context(), kgo.StringRecord("aborted")).FirstErr())
	must(t, producer.EndTransaction(t.Context(), false))
	upload(13)
	lastSegment := func() string {
		return slices.MaxFunc(r.segments(t), func(a, b string) int { return strings.Compare(filepath.Base(a), filepath.Base(b)) })
	}
	lost := lastSegment()
	commit(10)
	s.produceNumbers(s.kafkaClient(), 20, 30)
	s.await(`SELECT count(*) FROM kafka.cold`, "30") // the marker is written after the commit returns
	s.sql(`FLUSH TABLE kafka.cold`)
	s.await(localStart, "34")
	s.stop()
	must(t, os.RemoveAll(c.Server.Data+"/cache"))
	must(t, r.Put(t.Context(), lost, "damaged"))
	s = start(t, c)
	s.sql(`REPAIR TABLE kafka.cold ACCEPT DATA LOSS`)
	s.wantNumbers(0, 30)

	must(t, r.Put(t.Context(), lastSegment(), "damaged"))
	s.stop()
	must(t, os.RemoveAll(c.Server.Data+"/cache"))
	s = start(t, c)
	s.sql(`REPAIR TABLE kafka.cold ACCEPT DATA LOSS`)
	s.script("Fetch v12 Topic=cold FetchOffset=33 -> HighWatermark=34\nListOffsets v7 Topic=cold Timestamp=-3")
}

func testTieredOutage(t *testing.T, r *remoteRig) {
	c := testConfig(t.TempDir())
	s := r.startTiered(t, &c, briefly)
	r.proxy.Choose(func(q *http.Request) s3test.Fault {
		if strings.HasSuffix(q.URL.Path, ".segment") {
			return s3test.Unavailable
		}
		return s3test.None
	})
	s.produceNumbers(s.kafkaClient(), 0, 10)
	s.await(`SELECT max(start_offset) FROM system.log_starts WHERE partition = 0 AND table_id = 1000`, "10")
	s.wantNumbers(0, 10) // the rows have left the log, but the batches must stay
	r.proxy.Set(s3test.None)
	s.await(localStart, "10")
	r.proxy.Set(s3test.Stall)
	s.script("Fetch v12 Topic=cold FetchOffset=0 -> HighWatermark=10")
	r.proxy.Set(s3test.None)
	s.wantNumbers(0, 10)

	const alter = `IncrementalAlterConfigs v1 ResourceType=2 ResourceName=cold `
	s.script(alter + "Name=retention.ms Value=500 -> Error=INVALID_CONFIG")
	s.script(alter + "Name=remote.storage.enable Value=false -> Error=INVALID_CONFIG\n" + alter + "Name=cleanup.policy Value=compact -> Error=INVALID_CONFIG\n" +
		alter + "Name=remote.log.delete.on.disable Value=true\n" + alter + "Name=remote.storage.enable Value=false\n" +
		"ListOffsets v7 Topic=cold Timestamp=-2 -> Offset=10")
	s.await(segmentCount, "0")
}

func testTieredRestoreAndRepair(t *testing.T, r *remoteRig) {
	c, backup := testConfig(t.TempDir()), t.TempDir()
	s := r.startTiered(t, &c, briefly)
	for next := 0; next < 20; next += 10 {
		s.produceNumbers(s.kafkaClient(), next, next+10)
		s.await(localStart, strconv.Itoa(next+10))
	}
	s.exits(0, "backup", backup, "--url", s.url)
	s.stop()
	s.exits(0, "verify", "--data", c.Server.Data)
	first := slices.IndexFunc(r.segments(t), func(key string) bool { return strings.HasSuffix(key, "0000.segment") })
	must(t, r.Put(t.Context(), r.segments(t)[first], "damaged"))
	must(t, os.RemoveAll(c.Server.Data+"/cache"))
	s.want(s.exits(1, "verify", "--data", c.Server.Data), "0000.segment")

	s = start(t, c)
	s.want(s.exits(1, "sql", "--url", s.url, "-c", `REPAIR TABLE kafka.cold`), "the offsets 0 to 9 of partition 0")
	s.sql(`REPAIR TABLE kafka.cold ACCEPT DATA LOSS`)
	s.wantNumbers(10, 20)
	s.exits(0, "verify", "--url", s.url)

	c.Server.Data = t.TempDir()
	s.exits(0, "restore", backup, "--data", c.Server.Data)
	restored, before := start(t, c), len(r.segments(t))
	restored.wantNumbers(0, 20)
	restored.until("the segments are uploaded again", func() bool { return len(r.segments(t)) >= before+2 })
	restored.wantNumbers(0, 20)
}
