package manifest

import (
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
)

// HistoryStart is where the history of a partition is complete. It is zero if all of it is kept.
type HistoryStart struct {
	// Changes from Offset on are kept, together with the rows that they replaced. Of the earlier
	// changes, only those remain whose rows were current at Offset.
	Offset log.Offset
	Time   int64 // the earliest time at which the rows are known, in microseconds
}

// The columns of system.history_starts.
const (
	historyPartition = iota + 1
	historyOffset
	historyTime
)

// HistoryStarts returns the start of the history of each partition that has one.
func HistoryStarts(v *materializer.View, t log.TableID) (map[log.PartitionID]HistoryStart, error) {
	starts := map[log.PartitionID]HistoryStart{}
	err := scan(v, catalog.SystemHistoryStarts, t, func(r materializer.KeyedRow) error {
		starts[log.PartitionID(r.Row.Column(historyPartition).Int())] = HistoryStart{
			Offset: log.Offset(r.Row.Column(historyOffset).Int()), Time: r.Row.Column(historyTime).Int(),
		}
		return nil
	})
	return starts, err
}

// ReadRemoved reads only Manifest.Removed.
func ReadRemoved(v *materializer.View, t log.TableID) (Offsets, error) {
	return readOffsets(v, catalog.SystemRemoved, t)
}

// MoveHistoryStarts returns a batch that sets the starts of t's history. It must be applied before
// the changes that precede them are removed.
func MoveHistoryStarts(v *materializer.View, t *catalog.Table, starts map[log.PartitionID]HistoryStart) (*mutation.Batch, error) {
	var ms []mutation.Mutation
	for _, p := range slices.Sorted(maps.Keys(starts)) {
		table, partition := bigint(int64(t.ID)), integer(int64(p))
		row, err := current(v, catalog.SystemHistoryStarts, table, partition)
		if err != nil {
			return nil, err
		}
		m, err := put(v, catalog.SystemHistoryStarts, row, table, partition, bigint(int64(starts[p].Offset)), datum.IntOf(datum.TimestampTZ, starts[p].Time))
		if err != nil {
			return nil, err
		}
		ms = append(ms, m)
	}
	return newBatch(ms), nil
}

// Remove returns batches of about limit bytes that add offsets to Manifest.Removed. Earlier offsets
// come first, so the manifest is valid after each batch. The last one gives it a new number.
func Remove(v *materializer.View, t *catalog.Table, offsets Offsets, limit int) ([]*mutation.Batch, error) {
	ms, err := changeOffsets(v, catalog.SystemRemoved, t.ID, offsets, roaring.Or)
	if err != nil || len(ms) == 0 {
		return nil, err
	}
	numbered, err := renumber(v, t, nil)
	if err != nil {
		return nil, err
	}
	batches := batchesOf(ms, limit)
	last := batches[len(batches)-1]
	last.Mutations = append(last.Mutations, numbered...)
	return batches, nil
}
