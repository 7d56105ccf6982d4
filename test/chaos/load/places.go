package load

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// places are where the clients of a reader, one after the other, have come to in a topic. They are
// safe for concurrent use.
type places struct {
	mu    sync.Mutex
	next  map[int32]int64
	count int // of the records so far
}

// newPlaces begins at the start of every partition.
func newPlaces() *places {
	p := &places{next: map[int32]int64{}}
	for partition := range int32(partitions) {
		p.next[partition] = 0
	}
	return p
}

// in returns where the next client of the topic has to begin.
func (p *places) in(topic string) map[string]map[int32]kgo.Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := map[int32]kgo.Offset{}
	for partition, next := range p.next {
		at[partition] = kgo.NewOffset().At(next)
	}
	return map[string]map[int32]kgo.Offset{topic: at}
}

func (p *places) pass(rec *kgo.Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.next[rec.Partition] = rec.Offset + 1
	p.count++
}

// counted reports whether so many records have come.
func (p *places) counted(count int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count >= count
}

// reached reports whether the partitions have been read to their ends.
func (p *places) reached(ends map[int32]int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for partition, end := range ends {
		if p.next[partition] < end {
			return false
		}
	}
	return true
}
