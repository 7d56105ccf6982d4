package subscribe

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/access"
)

// tableScan reads the rows of an access path in steps, and keeps no iterator open between them. It
// reads one part at a time: a key, or a range in one partition.
type tableScan struct {
	view     *materializer.View
	path     *access.Path
	rowsRead prometheus.Counter
	begun    int          // number of parts
	part     *access.Path // the rest of the current part, or nil
}

// errSkipPart is returned by a visitor that needs no more rows of the current part.
var errSkipPart = errors.New("subscribe: skip the rest of the part")

func (r *Registry) newTableScan(v *materializer.View, p *access.Path) *tableScan {
	return &tableScan{view: v, path: p, rowsRead: r.metrics.rowsRead}
}

// nextPart begins the next part, and reports whether there is one.
func (s *tableScan) nextPart() bool {
	p, i := *s.path, s.begun
	switch {
	case i < len(p.Keys):
		p.Keys = p.Keys[i : i+1]
	case p.Keys != nil || i >= len(p.Ranges)*len(p.Partitions):
		return false
	case p.Index != nil && p.Table.KeyByID(p.Index.ID) != nil: // all partitions share its entries
		if i >= len(p.Ranges) {
			return false
		}
		p.Ranges = []storage.Range{p.Ranges[i]}
	default:
		p.Partitions = []log.PartitionID{p.Partitions[i/len(p.Ranges)]}
		p.Ranges = []storage.Range{p.Ranges[i%len(p.Ranges)]}
	}
	s.part, s.begun = &p, i+1
	return true
}

// each calls visit for each row until visit returns false. It returns true after the last row.
// After ctx ends, the next call continues where this one stopped.
func (s *tableScan) each(ctx context.Context, visit func(log.PartitionID, materializer.KeyedRow) (more bool, err error)) (done bool, err error) {
	visited := 0
	defer func() { s.rowsRead.Add(float64(visited)) }()
	for s.part != nil || s.nextPart() {
		for row, err := range s.part.Rows(s.view, false) {
			if err != nil {
				return false, fmt.Errorf("scan %s: %w", s.path.Table.QualifiedName(), err)
			}
			visited++
			more, err := visit(row.Partition, row.KeyedRow)
			if errors.Is(err, errSkipPart) {
				break
			}
			if err == nil && visited%checkEvery == 0 {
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
func (s *tableScan) continueAfter(entry []byte) {
	switch {
	case s.part.Keys != nil:
		s.part = nil
	case s.part.Ranges[0].Reverse:
		s.part.Ranges[0].End = slices.Clone(entry)
	default:
		s.part.Ranges[0].Start = append(slices.Clone(entry), 0)
	}
}
