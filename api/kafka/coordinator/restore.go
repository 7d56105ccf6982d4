package coordinator

import (
	"fmt"

	"kalamlog.dev/kalam/api/kafka/topic"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// RewindOffsets returns the mutations that move committed and pending offsets back to the end of
// their partitions. A restored node needs this if a topic's Raft group was behind the group that
// stores the offsets, because consumers would skip the records that reuse those offsets.
func RewindOffsets(v *materializer.View) (all []mutation.Mutation, _ error) {
	topics := topic.NewSet(v.Catalog(), "", func(p log.Partition) log.Offset {
		end, _ := v.End(p) // this only decides between topics of the same name
		return end
	})
	for _, id := range []log.TableID{catalog.SystemConsumerGroups, catalog.SystemPendingOffsets} {
		ms, err := rewindOffsetsIn(v, v.Catalog().TableByID(id), topics)
		if err != nil {
			return nil, fmt.Errorf("rewind committed offsets: %w", err)
		}
		all = append(all, ms...)
	}
	return all, nil
}

func rewindOffsetsIn(v *materializer.View, offsets *catalog.Table, topics *topic.Set) (all []mutation.Mutation, _ error) {
	name, _ := offsets.Schema().Column("topic")
	partition, _ := offsets.Schema().Column("partition")
	offset, _ := offsets.Schema().Column("committed_offset")
	for row, err := range v.Scan(offsets, 0, storage.Range{}) {
		if err != nil {
			return nil, err
		}
		values := row.Row.Values()
		t := topics.ByName(values[name].Str())
		number := int32(values[partition].Int())
		if t == nil || t.Name != values[name].Str() || !t.Has(number) || v.Catalog().GroupOf(t.Partition(number)) == 1 {
			continue
		}
		end, err := v.End(t.Partition(number))
		if err != nil {
			return nil, err
		}
		if values[offset].Int() <= int64(end) {
			continue
		}
		values[offset] = datum.IntOf(datum.BigInt, int64(end))
		m, err := offsets.RowMutation(mutation.Upsert, values)
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}
