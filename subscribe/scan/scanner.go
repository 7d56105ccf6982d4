// Package scan reads the rows of a view for live queries: those of keyed tables by the cheapest access
// paths, and those of streams from the log and the data files. Every reader works in interruptible
// steps, and keeps no iterator open between them.
package scan

import (
	"context"
	"encoding/binary"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
)

// Scanner opens readers. It is safe for concurrent use, and its readers are not.
type Scanner struct {
	Log          *changelog.Log
	Materializer *materializer.Materializer
	RowsRead     prometheus.Counter // of keyed tables
	Slots        *admission.Gate    // see Step; nil: no limit
	// Select reads the rows of streams that have left the log. If it is nil, they are omitted.
	Select func(ctx context.Context, sql string, row func([]datum.Value) error) error
}

// Initial reads the rows that a subscription starts with.
type Initial interface {
	// Read appends rows to b until b holds about maxBytes, and reports whether all rows have been
	// read. It keeps no iterator open between calls, because a slow reader would pin the store's
	// memory. After ctx ends, the next call continues where this one stopped.
	Read(ctx context.Context, b *event.Batch, maxBytes int) (done bool, err error)
}

// Initial returns a reader of the rows at v. The rows of a keyed table come from its current
// state, those of a stream from the log and the data files.
func (s *Scanner) Initial(v *materializer.View, q *compiled.Query, lastRows int) (Initial, error) {
	stream := q.Table.Kind == catalog.Stream
	switch {
	case stream && lastRows > 0:
		return newLastStreamRows(newStreamSource(s, v, q.Table.ID), q, lastRows)
	case stream:
		return s.Stream(v, q)
	}
	scan := s.Table(v, rowsPaths(v, q)...)
	if lastRows > 0 {
		return &lastTableRows{scan: scan, query: q, n: lastRows}, nil
	}
	return &tableRows{scan: scan, query: q}, nil
}

// checkEvery is the number of rows between checks of a reader's context.
const checkEvery = 256

// MetadataOf returns the metadata of r, a row of partition p.
func MetadataOf(p log.PartitionID, r materializer.KeyedRow) event.Metadata {
	return event.Metadata{Partition: p, Offset: r.Version, Timestamp: r.Timestamp}
}

// RowID returns an ID that is unique among the rows of the table.
func RowID(key []byte, p log.PartitionID) string {
	return string(binary.BigEndian.AppendUint16(slices.Clip(key), uint16(p)))
}
