package scan

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/read/access"
)

// Table reads the rows of access paths in steps, and keeps no iterator open between them. It
// reads one part at a time: a key, or a range. Unless the scan is sorted, a range has a part for each
// partition.
type Table struct {
	view     *materializer.View
	paths    []*access.Path
	contains []func(*access.Row) bool // for each path, if there are several
	rowsRead prometheus.Counter
	sorted   bool         // a part has the rows of all partitions, in the order of its path
	current  int          // index in paths
	begun    int          // number of its parts
	cut      bool         // materializer.IndexedRow.Cut of the current row
	Taken    int          // a counter for the visitor, which each part resets
	part     *access.Path // the rest of the current part, or nil
}

// ErrSkipPart is returned by a visitor that needs no more rows of the current part.
var ErrSkipPart = errors.New("subscribe: skip the rest of the part")

// Table returns a scan of some paths of one table.
func (s *Scanner) Table(v *materializer.View, paths ...*access.Path) *Table {
	t := &Table{view: v, paths: paths, rowsRead: s.RowsRead}
	if len(paths) > 1 {
		for i := range paths {
			t.contains = append(t.contains, t.testFor(i))
		}
	}
	return t
}

// Sorted returns a scan that merges the partitions. Its visitor will probably skip the rest of
// each part after the wanted number of rows.
func (s *Scanner) Sorted(v *materializer.View, paths []*access.Path, wanted int) *Table {
	for _, p := range paths {
		p.Wanted = wanted
	}
	t := s.Table(v, paths...)
	t.sorted = true
	return t
}

// IsCut reports whether the current row comes from a truncated entry of an index on expressions.
func (s *Table) IsCut() bool { return s.cut && s.part.Index != nil && s.part.Index.Computed }

// testFor returns a test for the rows of a path. It remembers their keys only if there is no other way.
func (s *Table) testFor(path int) func(*access.Row) bool {
	if contains := s.paths[path].Contains(); contains != nil {
		return contains
	}
	seen := map[string]bool{}
	return func(row *access.Row) bool {
		if s.current == path {
			seen[string(row.Key)] = true
		}
		return seen[string(row.Key)]
	}
}

// owns reports whether the current path is the first one that contains a row.
func (s *Table) owns(row access.Row) bool {
	return s.current == slices.IndexFunc(s.contains, func(contains func(*access.Row) bool) bool { return contains(&row) })
}

// nextPart begins the next part, and reports whether there is one.
func (s *Table) nextPart() bool {
	for s.current < len(s.paths) && !s.nextPartOfPath() {
		s.current, s.begun = s.current+1, 0
	}
	return s.part != nil
}

func (s *Table) nextPartOfPath() bool {
	p, i := *s.paths[s.current], s.begun
	switch {
	case i < len(p.Keys):
		p.Keys = p.Keys[i : i+1]
	case s.sorted, p.Index != nil && p.Table.KeyByID(p.Index.ID) != nil: // all partitions share the entries of a key
		if i >= len(p.Ranges) {
			return false
		}
		p.Ranges = []storage.Range{p.Ranges[i]}
	case i >= len(p.Ranges)*len(p.Partitions):
		return false
	default:
		p.Partitions = []log.PartitionID{p.Partitions[i/len(p.Ranges)]}
		p.Ranges = []storage.Range{p.Ranges[i%len(p.Ranges)]}
	}
	s.part, s.begun, s.Taken = &p, i+1, 0
	return true
}

// Each calls visit for each row until visit returns false. It returns true after the last row.
// After ctx ends, the next call continues where this one stopped.
func (s *Table) Each(ctx context.Context, visit func(log.PartitionID, materializer.KeyedRow) (more bool, err error)) (done bool, err error) {
	visited := 0
	defer func() { s.rowsRead.Add(float64(visited)) }()
	for s.part != nil || s.nextPart() {
		for row, err := range s.part.Rows(s.view, s.sorted) {
			if err != nil {
				return false, fmt.Errorf("scan %s: %w", s.part.Table.QualifiedName(), err)
			}
			visited++
			s.cut = row.Cut
			more := true
			if s.contains == nil || s.owns(row) {
				more, err = visit(row.Partition, row.KeyedRow)
			}
			if errors.Is(err, ErrSkipPart) {
				break
			}
			if err == nil && visited%checkEvery == 0 && admission.Yield(ctx) != nil {
				err = context.Cause(ctx)
			}
			if err != nil || !more {
				s.continueAfter(row.Entry)
				return false, err
			}
		}
		s.part = nil
	}
	return true, nil
}

// continueAfter removes an entry, and those that were read before it, from the current part.
func (s *Table) continueAfter(entry []byte) {
	switch {
	case s.part.Keys != nil:
		s.part = nil
	case s.part.Ranges[0].Reverse:
		s.part.Ranges[0].End = slices.Clone(entry)
	default:
		s.part.Ranges[0].Start = append(slices.Clone(entry), 0)
	}
}
