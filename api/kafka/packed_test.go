package kafka

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"kalamlog.dev/kalam/log"
)

// A topic says whether the server compresses its records. They come back as they were sent in any case.
func TestStoredBatchesComeAsTheyWereSent(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	c := k.client(kgo.DefaultProduceTopic("texts"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	value := []byte(strings.Repeat("much that was said before, and will be again. ", 2000))
	settings := []struct {
		codec      string
		compresses bool
	}{{"", false}, {"lz4", true}, {"producer", false}, {"zstd", true}, {"uncompressed", false}}
	for _, s := range settings {
		if s.codec != "" {
			alter := kmsg.NewPtrIncrementalAlterConfigsRequest()
			alter.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "texts",
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "compression.type", Value: &s.codec}},
			}}
			must(alter.RequestWith(t.Context(), c))(t)
		}
		offset := must(c.ProduceSync(t.Context(), kgo.SliceRecord(value)).First())(t).Offset
		stored := must(k.log.Read(k.server.topics.Current().ByName("texts").Partition(0), log.Offset(offset), 1<<20))(t)
		if size := len(stored[0].Data); size < len(value)/2 != s.compresses {
			t.Errorf("compression.type=%s: the log takes %d bytes for %d", s.codec, size, len(value))
		}
		var sent kmsg.RecordBatch
		if err := sent.ReadFrom(fetchOf(t, c.Broker(1), "texts", offset).RecordBatches); err != nil || sent.Attributes&7 != 0 {
			t.Errorf("compression.type=%s: the batch has attributes %#x, %v", s.codec, sent.Attributes, err)
		}
	}
	for i, r := range poll(t, k.consumer(kgo.ConsumeTopics("texts")), len(settings)) { // which checks the checksums
		if !bytes.Equal(r.Value, value) || r.Offset != int64(i) {
			t.Errorf("record %d has offset %d and %d bytes", i, r.Offset, len(r.Value))
		}
	}
}
