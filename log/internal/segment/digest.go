package segment

import (
	"context"
	"encoding/binary"

	"github.com/cespare/xxhash/v2"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/internal/types"
)

// Digest summarizes a range of changes, regardless of how they are split into frames and segments.
type Digest struct {
	// Changes covers the offsets, indexes, timestamps and contents, except for those of batches.
	Changes uint64 `json:"changes"`
	// Batches covers the contents of batches, which each node compacts independently.
	Batches    uint64 `json:"batches"`
	BatchBytes int64  `json:"batch_bytes"`
}

// Digest implements Log.Digest.
func (p *Partition) Digest(ctx context.Context, from, end types.Offset) (Digest, error) {
	if have := p.End(); end > have {
		return Digest{}, problem.New(problem.OutOfRange, "offset %d is beyond the end, which is %d", end, have)
	}
	d := digester{partition: p.id, end: end, changes: xxhash.New(), batches: xxhash.New()}
	for r := p.Scan(from, end).reader; r.want < end; {
		if ctx.Err() != nil {
			return Digest{}, context.Cause(ctx)
		}
		generation, at := p.generation.Load(), r.want
		f, _, err := r.nextOf(generation, end)
		if err != nil && p.generation.Load() != generation { // a segment was rewritten
			r.seg = nil
			continue
		}
		if err == nil {
			err = d.add(&f, at)
		}
		if err != nil {
			return Digest{}, p.readError(err)
		}
	}
	return Digest{Changes: d.changes.Sum64(), Batches: d.batches.Sum64(), BatchBytes: d.batchBytes}, nil
}

// digester computes the Digest of the changes of a partition before end.
type digester struct {
	partition        types.Partition
	end              types.Offset
	changes, batches *xxhash.Digest
	batchBytes       int64

	head    []byte
	records []Record
}

// add takes the changes of f from an offset on. A packed frame counts as one change.
func (d *digester) add(f *frame, from types.Offset) (err error) {
	switch {
	case !f.packed:
		d.records, err = f.appendRecords(d.records[:0], d.partition, from)
		for i := 0; i < len(d.records) && d.records[i].Offset < d.end; i++ {
			d.addChange(f, d.records[i].Offset, d.records[i].Data)
		}
	case d.partition.ID < types.FirstBatches:
		d.addChange(f, f.end(), f.records)
	default:
		d.addChange(f, f.end(), nil)
		_, _ = d.batches.Write(f.records) // it cannot fail
		d.batchBytes += int64(len(f.records))
	}
	return err
}

func (d *digester) addChange(f *frame, offset types.Offset, data []byte) {
	d.head = d.head[:0]
	for _, n := range [...]uint64{uint64(offset), uint64(f.index), uint64(f.timestamp), uint64(len(data))} {
		d.head = binary.LittleEndian.AppendUint64(d.head, n)
	}
	_, _ = d.changes.Write(d.head) // it cannot fail
	_, _ = d.changes.Write(data)
}
