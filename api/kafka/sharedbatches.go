package kafka

import (
	"bytes"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/log"
)

const (
	// sharedLeast is from which size on a batch takes longer to encode than to share.
	sharedLeast = 2 << 10
	// sharedMost is how many bytes of batches a generation has. There are two.
	sharedMost = 16 << 20
	// sharedFor is how long a generation lasts at most.
	sharedFor = 2 * time.Second
)

// sharedBatches has the batches that were lately made of rows, for other consumers of the same rows.
// A batch is kept when it is made a second time, so a table with one consumer costs no memory. It is
// safe for concurrent use.
type sharedBatches struct {
	mu           sync.Mutex
	young, older map[batchKey]sharedBatch
	bytes        int         // of the young batches, kept or not
	aging        *time.Timer // nil while there are none
}

// batchKey is all that the bytes of a batch depend on, but for its end.
type batchKey struct {
	topic     topicID
	partition int32
	base      log.Offset
	epoch     int32
	rows      *rowShape
	writer    *schemaregistry.RecordWriter
}

// sharedBatch is immutable.
type sharedBatch struct {
	bytes []byte     // nil if it was made only once
	next  log.Offset // behind its last record
}

// find returns a batch that is kept.
func (s *sharedBatches) find(k batchKey) (sharedBatch, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.young[k]
	if b.bytes == nil {
		b = s.older[k]
	}
	return b, b.bytes != nil
}

// made notes a batch, which stays the caller's.
func (s *sharedBatches) made(k batchKey, batch []byte, next log.Offset) {
	if len(batch) < sharedLeast || len(batch) > sharedMost {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes+len(batch) > sharedMost {
		s.ageLocked()
	}
	b, young := s.young[k]
	if _, old := s.older[k]; (young || old) && b.bytes == nil {
		b = sharedBatch{bytes.Clone(batch), next}
	}
	if s.young == nil {
		s.young = map[batchKey]sharedBatch{}
	}
	s.young[k] = b
	s.bytes += len(batch)
	if s.aging == nil {
		s.aging = time.AfterFunc(sharedFor, s.age)
	}
}

// age forgets the older generation, until none is left.
func (s *sharedBatches) age() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ageLocked(); s.older == nil {
		s.aging = nil
	} else {
		s.aging.Reset(sharedFor)
	}
}

func (s *sharedBatches) ageLocked() { s.young, s.older, s.bytes = nil, s.young, 0 }
