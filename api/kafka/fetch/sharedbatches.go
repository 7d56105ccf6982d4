package fetch

import (
	"bytes"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/log"
)

const (
	// minSharedBatch is from which size on a batch takes longer to encode than to share.
	minSharedBatch = 2 << 10
	// generationBytes is how many bytes of batches a generation has. There are two.
	generationBytes = 16 << 20
	// generationTTL is how long a generation lasts at most.
	generationTTL = 2 * time.Second
)

// sharedBatches caches recently encoded batches for other consumers of the same rows. It keeps a
// batch only when it is encoded a second time, so a table with one consumer costs no memory. It is
// safe for concurrent use.
type sharedBatches struct {
	mu           sync.Mutex
	young, older map[batchKey]sharedBatch
	bytes        int         // of the young batches, kept or not
	aging        *time.Timer // nil while there are none
}

// batchKey is all that the bytes of a batch depend on, but for its end.
type batchKey struct {
	topic     topic.ID
	partition int32
	base      log.Offset
	epoch     int32
	rows      *topic.RowShape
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

// offer records that a batch was encoded. It copies the batch if it keeps it.
func (s *sharedBatches) offer(k batchKey, batch []byte, next log.Offset) {
	if len(batch) < minSharedBatch || len(batch) > generationBytes {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bytes+len(batch) > generationBytes {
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
		s.aging = time.AfterFunc(generationTTL, s.age)
	}
}

// age forgets the older generation, until none is left.
func (s *sharedBatches) age() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ageLocked()
	if s.older == nil {
		s.aging = nil
	} else {
		s.aging.Reset(generationTTL)
	}
}

func (s *sharedBatches) ageLocked() { s.young, s.older, s.bytes = nil, s.young, 0 }
