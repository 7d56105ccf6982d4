package indexing

import (
	"encoding/binary"
	"errors"
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// Progress is the backfill progress of an index in one partition.
type Progress struct {
	Done bool
	Next []byte // key of the first row that may be missing
	Rows int64  // approximate number of indexed rows
}

func appendProgress(dst []byte, r Range) []byte {
	done := byte(0)
	if r.To == nil {
		done = 1
	}
	return append(binary.AppendUvarint(append(dst, done), uint64(r.Rows)), r.To...)
}

func progressKey(t log.TableID, ix uint32, p log.PartitionID) []byte {
	key := binary.BigEndian.AppendUint32([]byte{statekey.MetaIndex}, uint32(t))
	key = binary.BigEndian.AppendUint32(key, ix)
	return binary.BigEndian.AppendUint16(key, uint16(p))
}

// ReadProgress returns the backfill progress of an index in one partition of t. r is the state of
// the Raft group that holds the partition.
func ReadProgress(r storage.Reader, t *catalog.Table, ix *catalog.Index, p log.PartitionID) (Progress, error) {
	raw, err := r.Value(statekey.Meta, progressKey(t.ID, ix.ID, p))
	if errors.Is(err, storage.ErrNotFound) {
		return Progress{}, nil
	}
	if err != nil {
		return Progress{}, fmt.Errorf("read progress of index %s: %w", ix.Name, err)
	}
	d := codec.Decoder{Src: raw}
	out := Progress{Done: d.Byte() != 0, Rows: int64(d.Uvarint())}
	out.Next = d.Src
	if d.Bad {
		return Progress{}, fmt.Errorf("progress of index %s: %w", ix.Name, row.ErrDamaged)
	}
	return out, nil
}
