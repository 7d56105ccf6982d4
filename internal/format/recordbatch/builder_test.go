package recordbatch

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The builder produces the same bytes as franz-go, also in a reused buffer with several batches.
func TestBuilderMatchesClient(t *testing.T) {
	long := bytes.Repeat([]byte("x"), 10_000)
	records := []Record{
		{Timestamp: 1000},
		{Timestamp: 2000, Key: []byte{}, Value: long},
		{Timestamp: 900, Key: []byte("k"), Headers: []RecordHeader{{Key: "h", Value: long}, {}}},
	}
	want := batchOf(t, kgo.NoCompression(),
		kmsg.Record{},
		kmsg.Record{TimestampDelta64: 1000, Key: []byte{}, Value: long},
		kmsg.Record{TimestampDelta64: -100, Key: []byte("k"), Headers: []kmsg.Header{{Key: "h", Value: long}, {}}})
	if !bytes.Equal(New(records), want) {
		t.Error("New and the client produce different batches")
	}
	var b Builder
	buf := bytes.Repeat([]byte{0xaa}, 2*len(want))[:0]
	for range 2 {
		for i := range records {
			buf = b.Append(buf, &records[i])
		}
		b.Finish(buf, 2000)
	}
	if !bytes.Equal(buf, bytes.Repeat(want, 2)) {
		t.Error("the builder and the client produce different batches")
	}
}

func TestBuilderDoesNotAllocate(t *testing.T) {
	buf, value := make([]byte, 0, 1024), []byte("value")
	var b Builder
	allocations := testing.AllocsPerRun(100, func() {
		b.Finish(b.Append(buf, &Record{Timestamp: 1, Value: value}), 1)
	})
	if allocations > 0 {
		t.Errorf("%v allocations for a batch that fits its buffer", allocations)
	}
}
