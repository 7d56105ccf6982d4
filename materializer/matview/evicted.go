package matview

import (
	"encoding/binary"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/eventstream"
	"kalamlog.dev/kalam/materializer/row"
)

// Replays reports whether the leader is backfilling the source with the cursor c from its history. Apply
// cannot read evicted events, but still receives new changes directly.
func (in *Input) Replays(c *Cursor) bool { return in.Scans() && c.Until != nil }

// replayed reports whether the generation has the event that a change inserts or deletes.
func (c *Cursor) replayed(change *row.Change) bool {
	p, at := change.Partition.ID, change.Offset
	if change.Op == row.Deleted {
		at = change.Previous
	}
	return at >= c.Until[p] || c.Next != nil && at < c.Next[p]
}

// ReplayDelta returns the delta for an insert in the history. Its ID ends with the event's key, by which
// apply checks that the event still exists.
func (in *Input) ReplayDelta(c *row.Change) (delta.Delta, error) {
	r, err := in.Table.DecodeRow(c.New)
	if err != nil {
		return delta.Delta{}, err
	}
	d := in.Delta(Origin{c.Partition.ID, c.Offset, c.Timestamp, c.Key}, &r)
	d.ID = slices.Concat(d.ID, c.Key)
	return d, nil
}

// withoutDeleted returns the deltas of a task without the replayed events that have been deleted, and
// removes the keys from the IDs of the others.
func (u *update) withoutDeleted(deltas []delta.Delta) ([]delta.Delta, error) {
	const idBytes = 10
	kept := deltas[:0]
	for _, d := range deltas {
		if d.Port < len(u.status.Cursors) && u.generation.inputs[d.Port].Replays(&u.status.Cursors[d.Port]) && len(d.ID) > idBytes {
			p, at := log.PartitionID(binary.BigEndian.Uint16(d.ID)), log.Offset(binary.BigEndian.Uint64(d.ID[2:]))
			exists, err := eventstream.Exists(u.feature.step, u.generation.inputs[d.Port].Table, p, d.ID[idBytes:], at)
			if err != nil {
				return nil, err
			}
			if !exists {
				continue
			}
			d.ID = d.ID[:idBytes:idBytes]
		}
		kept = append(kept, d)
	}
	return kept, nil
}
