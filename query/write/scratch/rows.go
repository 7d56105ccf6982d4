package scratch

import (
	"cmp"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// Rows is a list of rows that are read by their indexes. On disk, each still takes 8 bytes of memory.
// It is not safe for concurrent use.
type Rows struct {
	spool   Spool // has the file, and the data that follows it
	written int64
	ends    []int64

	last  []datum.Value // the row with the index index, or nil
	index int

	whole   *Rows // nil unless this is a Subset
	indexes []int // in whole
}

// NewRows returns an empty list. The caller must close it.
func (d Disk) NewRows() *Rows { return &Rows{spool: Spool{disk: d}} }

// Len returns the number of rows.
func (r *Rows) Len() int { return len(r.ends) + len(r.indexes) }

// Subset returns a read-only list of the rows with some indexes. It is valid until r is closed.
func (r *Rows) Subset(indexes []int) *Rows { return &Rows{whole: r, indexes: indexes} }

// Add appends a copy of a row.
func (r *Rows) Add(values []datum.Value) error {
	s := &r.spool
	if size := len(s.data); size > cmp.Or(s.disk.Memory, defaultMemory) {
		switch err := s.flushWith(r.write); {
		case err == nil:
			r.written += int64(size)
		case s.file == nil && size <= defaultMemory && problem.Is(err, problem.DiskFull):
			s.disk.Memory = defaultMemory // reads continue on a full disk
		default:
			return err
		}
	}
	s.data = AppendValues(s.data, values)
	r.ends = append(r.ends, r.written+int64(len(s.data)))
	return nil
}

func (r *Rows) write() error {
	if err := r.spool.open(); err != nil {
		return err
	}
	_, err := r.spool.file.Write(r.spool.data)
	return err
}

// At returns a row, which the caller must not modify.
func (r *Rows) At(index int) (_ []datum.Value, err error) {
	if r.whole != nil {
		return r.whole.At(r.indexes[index])
	}
	if r.last != nil && r.index == index {
		return r.last, nil
	}
	var start int64
	if index > 0 {
		start = r.ends[index-1]
	}
	raw := make([]byte, r.ends[index]-start)
	if start >= r.written {
		copy(raw, r.spool.data[start-r.written:])
	} else if _, err := r.spool.file.ReadAt(raw, start); err != nil {
		return nil, fmt.Errorf("read temporary file: %w", err)
	}
	r.index = index
	r.last, err = DecodeValues(make([]datum.Value, 0, len(r.last)), raw)
	return r.last, err
}

// Close discards the rows. It is idempotent, and r may be nil.
func (r *Rows) Close() {
	if r != nil {
		r.spool.Close()
		*r = Rows{spool: r.spool}
	}
}
