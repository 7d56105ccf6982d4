package log

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/testkit/seed"
)

// The crash tests rest on it that their scripts rewrite batches.
func TestScriptsRewriteBatches(t *testing.T) {
	t.Parallel()
	r, err := openRig(vfs.NewMem())
	if err != nil {
		t.Fatal(err)
	}
	defer r.close()
	s := makeCutScript(seed.Rand(t), 100)
	if err := errors.Join(s.run(r), s.verify(r)); err != nil {
		t.Fatal(err)
	}
	if r.freed == 0 {
		t.Error("nothing is rewritten")
	}
}

// packedScript is what a script knows of its batches.
type packedScript struct {
	batches    []BatchAt
	references []reference
}

// reference is where the records of a batch are readable one by one.
type reference struct {
	by     Partition
	behind Offset // the last of them
	to     BatchAt
}

// batchParts are the partitions of table 1 for batches; its others refer to them.
const batchParts = 2

func packedAt(b BatchAt) Partition { return Partition{Table: 1, ID: b.Partition} }

// packedWrite returns, for about half of the writes, one that appends a batch or refers to one, or
// deletes batches that are not referred to any more.
func (s *script) packedWrite(rng *rand.Rand, index Index, cutOneIn int) (write, bool) {
	p := Partition{Table: 1, ID: FirstBatches + PartitionID(rng.IntN(batchParts))}
	switch draw := rng.IntN(8); {
	case draw < 2:
		return s.pack(rng, p, index), true
	case draw < 4 && len(s.packed.batches) > 0:
		return s.refer(s.packed.batches[rng.IntN(len(s.packed.batches))], Partition{Table: 1, ID: PartitionID(rng.IntN(batchParts))}, index)
	case draw == 4 && cutOneIn > 0:
		if most := s.unreferred(p, index); most > 0 {
			return s.cut(p, Offset(1+rng.IntN(int(most))), index), true
		}
	}
	return write{}, false
}

// pack appends a batch to p.
func (s *script) pack(rng *rand.Rand, p Partition, index Index) write {
	base := len(s.model[p])
	var records []string
	for i := range 1 + rng.IntN(4) {
		records = append(records, fmt.Sprintf("%d:%d %s", index, base+i, strings.Repeat(padding, rng.IntN(60))))
	}
	batch := strings.Join(records, "\n")
	for range records { // the batch is found at the offset of each record
		s.model[p] = append(s.model[p], batch)
		s.indexOf[p] = append(s.indexOf[p], index)
	}
	s.packed.batches = append(s.packed.batches, BatchAt{Partition: p.ID, Offset: Offset(base), Count: uint32(len(records))})
	return write{p, batch}
}

// refer makes the records of b readable in p, unless b is deleted.
func (s *script) refer(b BatchAt, p Partition, index Index) (write, bool) {
	if b.Offset < s.cutAt(packedAt(b), index).Offset {
		return write{}, false
	}
	for record := range strings.SplitSeq(s.model[packedAt(b)][b.Offset], "\n") {
		s.model[p] = append(s.model[p], record)
		s.indexOf[p] = append(s.indexOf[p], index)
	}
	s.packed.references = append(s.packed.references, reference{by: p, behind: Offset(len(s.model[p])), to: b})
	return write{p, fmt.Sprintf("refer %d %d %d", b.Partition, b.Offset, b.Count)}, true
}

// unreferred returns the offset before which nobody refers to the batches in p.
func (s *script) unreferred(p Partition, index Index) Offset {
	least := Offset(len(s.model[p]))
	for _, r := range s.packed.references {
		if r.to.Partition == p.ID && r.behind > s.cutAt(r.by, index).Offset {
			least = min(least, r.to.Offset)
		}
	}
	return least
}

// appendWrite appends what a write of a test batch asks for. data is where the payload has it.
func appendWrite(out Appender, w write, data []byte) Offset {
	if w.p.ID >= FirstBatches {
		return out.AppendBatch(w.p, uint32(recordsOf(w.data)), data)
	}
	var b BatchAt
	if n, _ := fmt.Sscanf(w.data, "refer %d %d %d", &b.Partition, &b.Offset, &b.Count); n == 3 {
		return out.AppendUnpacked(w.p, b)
	}
	return out.Append(w.p, data)
}

func recordsOf(batch string) int { return 1 + strings.Count(batch, "\n") }

// extent returns the offset that rec must have if it was read from offset at on, and the one behind
// it: a batch has several.
func extent(rec *Record, at int) (first Offset, behind int) {
	if rec.Partition.ID < FirstBatches {
		return Offset(at), at + 1
	}
	var index, base int
	if n, _ := fmt.Sscanf(string(rec.Data), "%d:%d ", &index, &base); n < 2 {
		return 0, at + 1
	}
	return Offset(base), base + recordsOf(string(rec.Data))
}

// padding is in the batches of scripts until they are rewritten.
const padding = "y"

func unpadded(record []byte) string { return strings.ReplaceAll(string(record), padding, "") }

// rewriteBatches takes the padding out of the batches, where the log allows it.
func (r *rig) rewriteBatches() error {
	for n := range batchParts {
		p, err := r.store.Partition(Partition{Table: 1, ID: FirstBatches + PartitionID(n)})
		if err == nil {
			err = p.Load()
		}
		if err != nil {
			return err
		}
		end := p.End()
		if end%2 == 1 { // about half of the passes include the last segment
			if err := p.SealBefore(end); err != nil {
				return err
			}
		}
		freed, err := r.replica.Cleaner.Rewrite(p, end, 1000, func(_ Offset, batch []byte) ([]byte, error) { return []byte(unpadded(batch)), nil })
		if r.freed += freed; err != nil && !errors.Is(err, ErrPostponed) {
			return err
		}
	}
	return nil
}
