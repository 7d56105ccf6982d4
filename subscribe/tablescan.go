package subscribe

import (
	"context"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// tableScan reads the current rows of a keyed table in steps, one partition at a time.
type tableScan struct {
	view       *materializer.View
	query      *liveQuery
	partitions []log.PartitionID // still to be read, the current one first
	keys       storage.Range     // key range to read in each partition
	next       []byte            // next key to read; nil: keys.Start
}

// newTableScan returns a scan of the rows at v that q could match.
func newTableScan(v *materializer.View, q *liveQuery) (*tableScan, error) {
	s := &tableScan{view: v, query: q}
	if q.bound.owner != "" {
		return s, s.limitToUser(expr.TextOf(q.bound.owner))
	}
	s.partitions = allPartitions(q.table)
	return s, nil
}

func allPartitions(t *catalog.Table) []log.PartitionID {
	all := make([]log.PartitionID, t.Partitions)
	for p := range all {
		all[p] = log.PartitionID(p)
	}
	return all
}

// limitToUser limits the scan to the rows of one user. The user is the first column of the key, and
// determines the partition.
func (s *tableScan) limitToUser(user expr.Value) error {
	prefix, err := row.EncodeKey(nil, []expr.Value{user})
	if err != nil {
		return fmt.Errorf("encode user: %w", err)
	}
	s.keys = storage.Range{Start: prefix, End: storage.After(prefix)}
	key := make([]expr.Value, len(s.query.table.Schema().Key))
	key[0] = user
	s.partitions = allPartitions(s.query.table) // in case the partition depends on more of the key
	if p, err := s.query.table.PartitionOf(key); err == nil {
		s.partitions = []log.PartitionID{p}
	}
	return nil
}

// each calls visit for each row until visit returns false. It returns true after the last row.
func (s *tableScan) each(ctx context.Context, visit func(p log.PartitionID, r materializer.KeyedRow) (more bool, err error)) (done bool, err error) {
	for len(s.partitions) > 0 {
		more, err := s.visitPartition(ctx, visit)
		if err != nil || !more {
			return false, err
		}
		s.partitions, s.next = s.partitions[1:], nil
	}
	return true, nil
}

// visitPartition calls visit for the remaining rows of the first partition.
func (s *tableScan) visitPartition(ctx context.Context, visit func(log.PartitionID, materializer.KeyedRow) (bool, error)) (more bool, err error) {
	p, keys, visited := s.partitions[0], s.keys, 0
	if s.next != nil {
		keys.Start = s.next
	}
	for row, err := range s.view.Scan(s.query.table, p, keys) {
		if err != nil {
			return false, fmt.Errorf("scan partition %d of %s: %w", p, s.query.table.QualifiedName(), err)
		}
		if visited++; visited%checkEvery == 0 && ctx.Err() != nil {
			s.next = slices.Clone(row.Key)
			return false, context.Cause(ctx)
		}
		more, err := visit(p, row)
		if err != nil {
			return false, err
		}
		if !more {
			s.next = append(slices.Clone(row.Key), 0)
			return false, nil
		}
	}
	return true, nil
}
