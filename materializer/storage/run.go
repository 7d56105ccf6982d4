package storage

import "encoding/binary"

// Run holds copies of the first entries of a range.
type Run struct {
	Packed []byte // each key and each value after its length
	More   bool   // the range may have further entries
}

// maxRunBytes is the size after which a Run takes no more entries.
const maxRunBytes = 256 << 10

// RunReader is implemented by readers that can return a Run faster than by a scan.
type RunReader interface {
	// Run returns up to n entries, and at least one if the range has any.
	Run(p PartitionName, r Range, n int) (Run, error)
}

// ReadRun does what RunReader.Run does, also if from is not a RunReader.
func ReadRun(from Reader, p PartitionName, r Range, n int) (Run, error) {
	if runs, ok := from.(RunReader); ok {
		return runs.Run(p, r, n)
	}
	return scanRun(from, p, r, n)
}

func scanRun(from Reader, p PartitionName, r Range, n int) (run Run, _ error) {
	for e, err := range from.Scan(p, r) {
		n--
		if err != nil || !run.Add(e, n) {
			return run, err
		}
	}
	return run, nil
}

// Add appends an entry after which n more are wanted. It reports whether the run takes another one.
func (r *Run) Add(e Entry, n int) bool {
	r.Packed = append(binary.AppendUvarint(r.Packed, uint64(len(e.Key))), e.Key...)
	r.Packed = append(binary.AppendUvarint(r.Packed, uint64(len(e.Value))), e.Value...)
	r.More = n <= 0 || len(r.Packed) >= maxRunBytes
	return !r.More
}

// Next removes the first entry, which remains valid. Packed must not be empty.
func (r *Run) Next() Entry { return Entry{r.cut(), r.cut()} }

func (r *Run) cut() []byte {
	size, n := binary.Uvarint(r.Packed)
	end := n + int(size)
	part := r.Packed[n:end:end]
	r.Packed = r.Packed[end:]
	return part
}
