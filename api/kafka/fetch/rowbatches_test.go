package fetch

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestEmptyBatchMovesConsumerOverGap(t *testing.T) {
	b := newRowBatches(3, 0, nil)
	b.skipTo(9)
	b.addEmpty(1)
	got, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: 3},
		&kmsg.FetchResponseTopicPartition{HighWatermark: 9, RecordBatches: b.finish()}, kgo.DefaultDecompressor(), nil)
	if got.Err != nil || len(got.Records) > 0 || next != 9 {
		t.Errorf("got %+v and the next offset %d", got, next)
	}
}
