package ingest

import (
	"context"

	"kalamlog.dev/kalam/internal/admission"
)

// MemoryFor estimates the memory that a Loader needs for an input of a size.
func MemoryFor(size int, atomic bool) int64 {
	const averageRow = 100
	if !atomic {
		size = min(size, 2*chunkBytes)
	}
	return int64(size/averageRow) * admission.RowMemory(averageRow)
}

// reserve waits for the memory of one more row of c. It first frees the previous chunk.
func (in *Loader) reserve(ctx context.Context, c *chunk, raw []byte) error {
	n := admission.RowMemory(len(raw))
	if !in.Memory.TryAdd(n) {
		if err := in.finishChunk(); err != nil {
			return err
		}
		if err := in.Memory.Add(ctx, n); err != nil {
			return err
		}
	}
	c.memory += n
	return nil
}
