package row

import (
	"encoding/binary"
	"fmt"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/internal/codec"
)

// Stored is the value that the state holds for a key.
type Stored struct {
	Exists  bool
	Version log.Offset // offset of the key's last change
	Raw     []byte
}

// MaxStoredHeader is the maximum number of bytes that AppendStored writes before the row.
const MaxStoredHeader = 2 * binary.MaxVarintLen64

// AppendStored appends the value that the state holds for a row's key.
func AppendStored(dst []byte, version log.Offset, timestamp int64, row []byte) []byte {
	dst = binary.AppendUvarint(dst, uint64(version))
	dst = binary.AppendVarint(dst, timestamp)
	return append(dst, row...)
}

// DecodeStored decodes the output of AppendStored. The row shares raw's memory.
func DecodeStored(raw []byte) (s Stored, timestamp int64, err error) {
	d := codec.Decoder{Src: raw}
	s = Stored{Exists: true, Version: log.Offset(d.Uvarint())}
	timestamp = d.Varint()
	s.Raw = d.Src
	if d.Bad || len(s.Raw) == 0 {
		return Stored{}, 0, fmt.Errorf("state of a row: %w", ErrDamaged)
	}
	return s, timestamp, nil
}
