package tablespan

import (
	"errors"
	"reflect"
	"testing"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/materializer/storage/bbolt"
)

func openBolt(t *testing.T) storage.Backend {
	b, err := bbolt.Open(bbolt.Options{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { b.Close() })
	return b
}

func TestNewestSpansAreStored(t *testing.T) {
	s := new(Set).Begin(2, &Open{From: 1, Ends: []log.Offset{3, 4}, Redefines: true}, 7)
	for i := log.Index(10); i <= 10*(kept+2); i += 10 {
		s = s.Begin(1, &Open{From: i}, 8).End(1, log.EntryMeta{Index: i + 5, Timestamp: 9})
	}
	for at, from := range map[log.Index]log.Index{12: 30, 34: 30, 35: 40} {
		if span := s.First(1, func(span matview.Span) bool { return span.To > at }); span.From != from || span.To != from+5 {
			t.Errorf("after %d: %+v", at, span)
		}
	}
	b := openBolt(t)
	batch := b.NewBatch()
	batch.CreatePartition(statekey.Meta)
	for id := range log.TableID(3) {
		s.Store(batch, id)
	}
	failed := batch.Commit()
	loaded, err := Load(b)
	if err := errors.Join(failed, err); err != nil || !reflect.DeepEqual(s, loaded) {
		t.Errorf("the loaded spans differ: %v", err)
	}
}

func TestNoSnapshotThatMayBecomeStale(t *testing.T) {
	if s := lastingSnapshot(openBolt(t)); s != nil {
		s.Close()
		t.Error("the readers of this snapshot could fail in the middle of a span")
	}
}
