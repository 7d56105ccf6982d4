package workspace

import (
	"encoding/binary"
	"iter"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/spill"
)

var journalOps = [...]mutation.Op{row.Inserted: mutation.Insert, row.Updated: mutation.Upsert, row.Deleted: mutation.Remove}

func (s *Store) appendJournal(t *catalog.Table, c *row.Change) {
	schema := t.Schema().Version
	if c.Op != row.Deleted {
		var err error
		schema, err = row.SchemaVersion(c.New)
		s.File.Fail(err)
	}
	s.Volume += int64(len(c.Key) + len(c.Old) + len(c.New))
	s.journal.Append(s.File, func(dst []byte) []byte {
		for _, n := range [...]uint64{uint64(journalOps[c.Op]), uint64(t.ID), uint64(c.Partition.ID), uint64(schema)} {
			dst = binary.AppendUvarint(dst, n)
		}
		return codec.AppendBytes(codec.AppendBytes(dst, c.Key), c.New)
	})
}

// Journal yields the changes of the selected user tables in order, as mutations that need no evaluation.
// It reuses the slice, which may be empty, but not the keys and rows. check, unless it is nil, receives the
// expectations between them.
func (v *Version) Journal(from spill.Position, selects func(log.TableID) bool, check *Validator) iter.Seq[[]mutation.Mutation] {
	return func(yield func([]mutation.Mutation) bool) {
		var all []mutation.Mutation
		for page := range v.journal.Pages(v.File, from) {
			all = all[:0]
			for d := (codec.Decoder{Src: page}); len(d.Src) > 0 && !d.Bad; {
				if Condition(d.Src[0]) >= HasVersion {
					check.next(&d)
					continue
				}
				m := mutation.Mutation{
					Op: mutation.Op(d.Byte()), Partition: log.Partition{Table: log.TableID(d.Uint32()), ID: log.PartitionID(d.Uint16())},
					Schema: d.Uint32(), Key: d.Bytes(), Row: d.Bytes(), Version: mutation.AnyVersion,
				}
				if selects(m.Partition.Table) {
					all = append(all, m)
				}
			}
			if !yield(all) {
				return
			}
		}
	}
}
