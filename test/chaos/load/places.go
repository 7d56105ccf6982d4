package load

import (
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
)

// places holds a reader's positions in a topic across its successive clients. It is safe for
// concurrent use.
type places struct {
	mu    sync.Mutex
	next  map[int32]int64
	count int // number of records received
}

// newPlaces returns positions at the start of every partition.
func newPlaces() *places {
	p := &places{next: map[int32]int64{}}
	for partition := range int32(partitions) {
		p.next[partition] = 0
	}
	return p
}

// in returns the offsets at which the topic's next client must start.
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

// counted reports whether at least count records have been received.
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
