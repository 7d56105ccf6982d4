package subscribe

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// tableRows reads the matching rows of a keyed table.
type tableRows struct {
	scan  *tableScan
	query *liveQuery
}

func (s *tableRows) read(ctx context.Context, b *batch, maxBytes int) (bool, error) {
	return s.scan.each(ctx, func(p log.PartitionID, r materializer.KeyedRow) (bool, error) {
		err := s.query.emitInitialRow(b, r.Row, metadataOf(p, r))
		return b.size() < maxBytes, err
	})
}

// metadataOf returns the metadata of r, a row of partition p.
func metadataOf(p log.PartitionID, r materializer.KeyedRow) metadata {
	return metadata{partition: p, offset: r.Version, timestamp: r.Timestamp}
}
