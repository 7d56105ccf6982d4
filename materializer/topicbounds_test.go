package materializer

import (
	"bytes"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/kafkarecord"
)

// Where consumers begin and end is remembered, and follows each write and a snapshot.
func TestTopicBounds(t *testing.T) {
	l, behind := newTopicLedger(t), newTopicLedger(t)
	are := func(l topicLedger, partition int32, deleted, stable log.Offset) {
		t.Helper()
		p := l.topic.BatchPartition(partition)
		for range 2 { // read, and remembered
			if got, err := l.m.Deleted(p); err != nil || got != deleted {
				t.Errorf("partition %d is deleted up to %d, %v; want %d", partition, got, err, deleted)
			}
			if got, err := l.m.StableEnd(p); err != nil || got != stable {
				t.Errorf("partition %d is stable up to %d, %v; want %d", partition, got, err, stable)
			}
		}
	}
	are(l, 0, 0, 0)
	are(l, 1, 0, 0)
	l.publish(0, batch(-1, -1, -1, 5, false))
	are(l, 0, 0, 5)
	l.mustWrite(kafkarecord.PublishDelete(l.topic, 0, 3))
	are(l, 0, 3, 5)
	l.publish(0, batch(1, 0, 0, 2, true))
	are(l, 0, 3, 5)
	are(l, 1, 0, 0)

	are(behind, 0, 0, 0)
	if _, err := behind.m.Restore(bytes.NewReader(l.snapshot()), nil); err != nil {
		t.Fatal(err)
	}
	are(behind, 0, 3, 5)
}
