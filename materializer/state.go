package materializer

import (
	"encoding/binary"
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
	"kalamlog.dev/kalam/materializer/row"
)

// stateFormat is the first byte of the checkpoint: the version of everything in the state.
const stateFormat = 1

// checkpoint is the record that makes state and log meet. It is written in the batch of every step.
type checkpoint struct {
	log.Checkpoint
	group   log.GroupID
	catalog uint64 // Catalog.Version
}

func appendCheckpoint(dst []byte, c checkpoint) []byte {
	dst = append(dst, stateFormat)
	dst = binary.AppendUvarint(dst, uint64(c.group))
	dst = binary.AppendUvarint(dst, uint64(c.Index))
	dst = binary.AppendVarint(dst, c.Timestamp)
	return append(binary.AppendUvarint(dst, c.catalog), c.Resets...)
}

func decodeCheckpoint(raw []byte) (checkpoint, error) {
	d := codec.Decoder{Src: raw}
	if d.Byte() != stateFormat {
		return checkpoint{}, fmt.Errorf("checkpoint of an unknown format: %w", row.ErrDamaged)
	}
	var c checkpoint
	c.group = log.GroupID(d.Uvarint())
	c.Index = log.Index(d.Uvarint())
	c.Timestamp = d.Varint()
	c.catalog = d.Uvarint()
	c.Resets = log.TimeResets(d.Src)
	if d.Bad || len(c.Resets)%log.TimeResetSize != 0 {
		return checkpoint{}, fmt.Errorf("checkpoint: %w", row.ErrDamaged)
	}
	return c, nil
}

// part is the position of the group that c has.
func (c checkpoint) part() log.Part { return log.Part{Group: c.group, Index: c.Index} }

func decodeEnd(raw []byte) (log.Offset, error) {
	d := codec.Decoder{Src: raw}
	end := log.Offset(d.Uvarint())
	if d.Bad || len(d.Src) > 0 {
		return 0, fmt.Errorf("end offset: %w", row.ErrDamaged)
	}
	return end, nil
}
