package ingest

import (
	"strconv"
	"sync"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/materializer/mutation"
)

// A chunk is the part of the input that one batch carries: as many rows as fit both limits. Chunk
// boundaries depend only on the bytes of the input, never on timing, so a retried request is split
// in the same way.
const (
	ChunkRows  = 1000
	chunkBytes = 1 << 20 // bytes of JSON; a larger row forms its own chunk
)

// poolThreshold is the number of rows at which a chunk switches to a pooled mutationBuffer.
const poolThreshold = 64

// mutationBuffer holds the mutations of a chunk. Mutations take more memory than small rows do, so
// buffers are pooled.
type mutationBuffer [ChunkRows]mutation.Mutation

var mutationBuffers = sync.Pool{New: func() any { return new(mutationBuffer) }}

// Limits of an atomic input. It is written as one chunk, which must fit in one log entry.
const (
	AtomicRows  = 100_000
	atomicBytes = 15 << 20 // applies to both the JSON and the stored rows
)

// chunk is a part of the input that is being drafted or written.
type chunk struct {
	batch       *mutation.Batch
	first       int64  // number of its first row in the input, from 1
	conditional []bool // which rows have a precondition; nil if none has
	size        int
	memory      int64           // counted in Loader.Memory
	buffer      *mutationBuffer // backs batch.Mutations; nil if there are few

	digest xxhash.Digest // hash of the input through this chunk, if there is an idempotency key
	last   bool          // this chunk ends the input; set only if there is an idempotency key

	rejected map[int]bool // rows that were diverted to the rejects table
	texts    [][]byte     // the text of each row, if there is a rejects table
}

// release returns the buffer of c to the pool. The mutations of c must not be used afterwards.
func (c *chunk) release() {
	if c.buffer != nil {
		clear(c.buffer[:])
		mutationBuffers.Put(c.buffer)
		c.buffer, c.batch = nil, nil
	}
}

// ChunkKey returns the idempotency key of chunk n of an input, counting from 0.
func ChunkKey(key string, n int, scope string) string { return key + "/" + strconv.Itoa(n) + scope }
