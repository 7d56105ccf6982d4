package matview

import (
	"encoding/binary"
	"fmt"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow/delta"
	"kalamlog.dev/kalam/materializer/internal/slab"
	"kalamlog.dev/kalam/materializer/row"
)

// Input converts the rows of one source to deltas. It is not safe for concurrent use.
type Input struct {
	Table  *catalog.Table // nil if c lacks the table or one of the columns
	Direct bool           // apply sees its changes; otherwise they are fed
	Events catalog.EventTime

	all    []Input // of the generation
	port   int     // its position in all
	places []int   // of the columns; negative for system columns, as in catalog.Source
	path   *path   // on which a join looks up its rows during apply, or nil
	memory inputMemory
	frozen bool // the rows of later schema versions than that of Table do not exist for the generation

	// former has the predecessors of Table, oldest first. The transaction that replaces one can write it.
	former []*catalog.Table
}

// inputMemory saves allocations for each row. It keeps the last rows alive.
type inputMemory struct {
	row    row.Row
	values slab.Of[datum.Value]
	ids    slab.Of[byte]
}

// Inputs returns the sources of a generation of t, according to c.
func Inputs(c *catalog.Catalog, t *catalog.Table, g *catalog.Generation) []Input {
	return inputsOf(c, t, g, func(port int) *catalog.Table { return c.TableByID(g.Sources[port].Table) })
}

// inputsOf is Inputs with a function that returns the table of a source, or nil.
func inputsOf(c *catalog.Catalog, t *catalog.Table, g *catalog.Generation, tableOf func(port int) *catalog.Table) []Input {
	all := make([]Input, len(g.Sources))
	for i, s := range g.Sources {
		source := tableOf(i)
		if source == nil {
			continue
		}
		in := &all[i]
		in.Table, in.Events, in.all, in.port = source, s.Events, all, i
		in.Direct = source.Topic == nil && c.GroupOf(log.Partition{Table: s.Table}) == c.GroupOf(log.Partition{Table: t.ID})
		for _, id := range s.Columns {
			place := int(id)
			if id >= 0 {
				if place = source.Schema().ColumnByID(uint32(id)); place < 0 {
					in.Table, in.Direct = nil, false
				}
			}
			in.places = append(in.places, place)
		}
	}
	return all
}

// Scans reports whether apply backfills the source by itself.
func (in *Input) Scans() bool { return in.Direct && in.Table.Kind != catalog.Stream }

// Origin locates a version of a row.
type Origin struct {
	Partition log.PartitionID
	Offset    log.Offset
	Timestamp int64 // needed only for streams
	Key       []byte
}

// byOffset reports whether the ID of a row is its offset rather than its key. Rows are published in
// the order of their IDs.
func (in *Input) byOffset() bool {
	return in.Table.Kind == catalog.Stream || in.Table.Kind == catalog.Events
}

// Delta returns the insertion of r. It shares the memory of r and of the key.
func (in *Input) Delta(at Origin, r datum.Row) delta.Delta {
	d := delta.Delta{ID: at.Key, Values: in.memory.values.Make(len(in.places)), Weight: 1, Port: in.port}
	if in.byOffset() {
		d.ID = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint16(in.memory.ids.Make(10)[:0], uint16(at.Partition)), uint64(at.Offset))
	}
	for i, place := range in.places {
		switch place {
		case catalog.SourcePartition:
			d.Values[i] = datum.IntOf(datum.Integer, int64(at.Partition))
		case catalog.SourceOffset:
			d.Values[i] = datum.IntOf(datum.BigInt, int64(at.Offset))
		case catalog.SourceTimestamp:
			d.Values[i] = datum.IntOf(datum.TimestampTZ, at.Timestamp)
		default:
			d.Values[i] = r.Column(place)
		}
	}
	return d
}

// AppendChange appends the deltas of a change. There are none if the backfill has yet to read the
// row, or if no column of the source has changed.
func (in *Input) AppendChange(dst []delta.Delta, c *row.Change, cursor *Cursor) ([]delta.Delta, error) {
	if !in.hasReceived(c, cursor) {
		return dst, nil
	}
	return in.appendDeltas(dst, c)
}

// appendDeltas is AppendChange for a row that the generation has.
func (in *Input) appendDeltas(dst []delta.Delta, c *row.Change) ([]delta.Delta, error) {
	start := len(dst)
	for _, side := range [...]struct {
		raw    []byte
		offset log.Offset
		weight int64
	}{{c.Old, c.Previous, -1}, {c.New, c.Offset, 1}} {
		if len(side.raw) == 0 {
			continue
		}
		var err error
		if in.memory.row, err = in.Table.DecodeRow(side.raw); err != nil {
			return nil, err
		}
		d := in.Delta(Origin{c.Partition.ID, side.offset, c.Timestamp, c.Key}, &in.memory.row)
		d.Weight = side.weight
		if len(c.New) == 0 && !c.Retracted && in.hasExpired(&in.memory.row, c.Timestamp) {
			d = delta.Delta{Port: in.port}
		}
		dst = append(dst, d)
	}
	if len(dst) == start+2 && delta.SameValues(dst[start].Values, dst[start+1].Values) {
		return dst[:start], nil
	}
	return dst, nil
}

// hasReceived reports whether the backfill has passed the row of a change.
func (in *Input) hasReceived(c *row.Change, cursor *Cursor) bool {
	if in.Replays(cursor) {
		return cursor.replayed(c)
	}
	return in.Table.Kind == catalog.Stream || cursor.covers(c.Partition.ID, c.Key)
}

// Describe identifies the row with an ID to users.
func (in *Input) Describe(id []byte) string {
	if in.byOffset() && len(id) == 10 {
		return fmt.Sprintf("partition %d, offset %d", binary.BigEndian.Uint16(id), binary.BigEndian.Uint64(id[2:]))
	}
	return "key " + row.FormatKey(in.Table.Schema(), id)
}

// ColumnName returns the current name of a column of the deltas.
func (in *Input) ColumnName(i int) string {
	switch in.places[i] {
	case catalog.SourcePartition:
		return "_partition"
	case catalog.SourceOffset:
		return "_offset"
	case catalog.SourceTimestamp:
		return "_timestamp"
	}
	return in.Table.Schema().Columns[in.places[i]].Name
}
