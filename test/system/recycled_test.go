package system

import (
	"bytes"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

// Under a heavy load the Raft log is written over its old files. A server that is killed then has each
// record once, and gives the files back.
func TestKillWithARecycledRaftLog(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.start()
	const most, size = 5000, 190_000 // larger batches would go to spools
	value := func(n int) []byte { return bytes.Repeat(fmt.Appendf(nil, "%9d ", n), size/10) }
	c := k.kafkaClient(kgo.DefaultProduceTopic("large"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	produced := 0
	for recycled := 0; recycled < 10; produced++ {
		if err := c.ProduceSync(t.Context(), kgo.SliceRecord(value(produced))).FirstErr(); err != nil || produced == most {
			t.Fatalf("no log is recycled after %d records: %v", produced, err)
		}
		if process.RecyclesRaftLog(k.options.Data) {
			recycled++
		}
	}
	k.server.Kill()
	k.start()
	reader := k.kafkaClient(kgo.ConsumeTopics("large"))
	for next := 0; next < produced; {
		fetches := reader.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		for _, r := range fetches.Records() {
			if r.Offset != int64(next) || !bytes.Equal(r.Value, value(next)) || fetches[0].Topics[0].Partitions[0].HighWatermark != int64(produced) {
				t.Fatalf("record %d of %d has offset %d and begins with %.10s", next, produced, r.Offset, r.Value)
			}
			next++
		}
	}
	k.sql(`CREATE TABLE later (id BIGINT PRIMARY KEY)`)
	k.eventually("old Raft logs are removed", func() bool {
		logs, err := filepath.Glob(filepath.Join(k.options.Data, "raft", "*", "*", "tandb", "node-*", "*.log"))
		return err == nil && len(logs) <= 2
	})
}

// A Raft log that was written over an older one opens in a later release.
func TestUpgradeFromARecycledRaftLog(t *testing.T) {
	t.Parallel()
	k := newKillRig(t)
	k.options.Data = fixture.Unpack(t, "recycled-raft-log")
	if !process.RecyclesRaftLog(k.options.Data) {
		t.Fatal("the Raft log is not a recycled one")
	}
	k.start()
	shows(t, k.server, map[string]string{`SELECT id, body FROM notes ORDER BY id`: `[[1,"in a checkpoint"],[2,"in the recycled log"],[3,"the last one"]]`})
	k.halt()
	k.verify()
}
