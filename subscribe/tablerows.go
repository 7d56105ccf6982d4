package subscribe

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// tableRows reads all rows of a keyed table, in key order within each partition.
type tableRows struct{ scan *tableScan }

func (s *tableRows) read(ctx context.Context, b *batch, maxBytes int) (bool, error) {
	return s.scan.each(ctx, func(p log.PartitionID, r materializer.KeyedRow) (bool, error) {
		err := s.scan.query.emitInitialRow(b, r.Row, metadataOf(p, r))
		return b.size() < maxBytes, err
	})
}

// metadataOf returns the metadata of r, a row of partition p.
func metadataOf(p log.PartitionID, r materializer.KeyedRow) metadata {
	return metadata{partition: p, offset: r.Version, timestamp: r.Timestamp}
}
