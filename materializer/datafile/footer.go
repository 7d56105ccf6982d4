package datafile

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// footerHolder passes a file on until hold is called, so that its footer can be corrected.
type footerHolder struct {
	io.Writer
	file io.Writer
	tail bytes.Buffer
}

func (h *footerHolder) hold() { h.file, h.Writer = h.Writer, &h.tail }

// release writes what was held back, with metadata in the place of its footer unless that is nil.
func (h *footerHolder) release(metadata *format.FileMetaData) error {
	const trailer = 8 // the length of the footer, and the magic number
	tail := h.tail.Bytes()
	if metadata != nil {
		footer, err := thrift.Marshal(new(thrift.CompactProtocol), metadata)
		if err != nil {
			return err
		}
		end := len(tail) - trailer
		tail = append(tail[:end-int(binary.LittleEndian.Uint32(tail[end:]))], footer...)
		tail = append(binary.LittleEndian.AppendUint32(tail, uint32(len(footer))), "PAR1"...)
	}
	_, err := h.file.Write(tail)
	return err
}

// withoutHighUUIDs removes the bounds of the UUID chunks that have a value with the first bit set, and
// returns nil if there are none. Iceberg's Java library compares UUIDs as signed numbers, so Spark would
// skip row groups that have the rows it looks for. Such values are random, and their bounds exclude little.
func withoutHighUUIDs(l *Layout, metadata *format.FileMetaData) (changed *format.FileMetaData) {
	for _, group := range metadata.RowGroups {
		for i := range l.columns {
			s := &group.Columns[i].MetaData.Statistics
			if l.columns[i].leaf == leafUUID && len(s.MaxValue) > 0 && s.MaxValue[0] >= 0x80 {
				s.Min, s.Max, s.MinValue, s.MaxValue, changed = nil, nil, nil, nil, metadata
			}
		}
	}
	return changed
}
