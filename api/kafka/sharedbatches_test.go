package kafka

import (
	"bytes"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/ddl"
)

// scannedLog counts scans.
type scannedLog struct {
	Log
	scans *atomic.Int32
}

func (l scannedLog) Scan(p log.Partition, from, end log.Offset) (*log.Scan, error) {
	l.scans.Add(1)
	return l.Log.Scan(p, from, end)
}

// Consumers of a table get batches that were made for others, wherever they begin and however much
// they take, but never those of another topic or schema.
func TestConsumersShareBatches(t *testing.T) {
	t.Parallel()
	var scans atomic.Int32
	k := startStack(t, func(o *Options) { o.Log = scannedLog{o.Log, &scans} })
	const rows = 8 * batchOffsets
	table := k.sensors(1)
	k.putBatch(table, 0, rows)
	read := func(topic string, from int64, most int32, format string) {
		t.Helper()
		c := k.consumer(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(from)}}), kgo.FetchMaxPartitionBytes(most))
		defer c.Close()
		for i, r := range poll(t, c, int(rows-from)) {
			if at := from + int64(i); r.Offset != at || !bytes.HasPrefix(r.Value, fmt.Appendf(nil, format, at)) {
				t.Fatalf("%s from %d on, %d bytes at a time: offset %d has %s, want offset %d", topic, from, most, r.Offset, r.Value, at)
			}
		}
	}
	const row = `{"id":%d,"name":"batch","heat":0.5}`
	eventually(t, "a consumer is answered without the log", func() bool {
		scans.Store(0)
		read("iot.sensors", 0, 1<<20, row)
		return scans.Load() == 0
	})
	for _, from := range []int64{0, 1, batchOffsets, 3*batchOffsets - 1, rows - 1} {
		for _, most := range []int32{minSharedBatch * 2, batchBytes, 1 << 20} {
			read("iot.sensors", from, most, row)
		}
	}
	read("iot.sensors.changes", 0, 1<<20, `{"before":null,"after":`+row)
	read("iot.sensors", 0, 1<<20, row)

	a := ddl.Alter(table)
	if err := a.AddColumn(column("note", datum.Text)); err != nil {
		t.Fatal(err)
	}
	k.write(must(ddl.Edit(k.state.Catalog()).ReplaceTable(a.Table(), 1).Result())(t))
	read("iot.sensors", 0, 1<<20, `{"id":%d,"name":"batch","heat":0.5,"note":null}`)
}
