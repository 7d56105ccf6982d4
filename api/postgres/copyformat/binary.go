package copyformat

import (
	"encoding/binary"
	"errors"
	"io"

	"kalamlog.dev/kalam/internal/sql/datum"
)

// The binary format has the signature, 32 bits of flags, and an extension with a 32-bit length. Each row
// has a 16-bit count of fields, or -1 at the end. Each field has a 32-bit length, or -1 for NULL.

var errTruncated = malformed("unexpected EOF in COPY data")

func length(data []byte) int { return int(int32(binary.BigEndian.Uint32(data))) }

func readBinaryHeader(in io.Reader) error {
	const n = len(signature)
	var header [n + 8]byte
	_, err := io.ReadFull(in, header[:])
	if err == nil {
		if string(header[:n]) != signature || length(header[n:])>>16 != 0 || length(header[n+4:]) < 0 {
			return malformed("COPY file header not recognized")
		}
		_, err = io.CopyN(io.Discard, in, int64(length(header[n+4:])))
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errTruncated
	}
	return err
}

// splitBinary is a bufio.SplitFunc that returns the fields of a row.
func (r *Reader) splitBinary(data []byte, atEOF bool) (int, []byte, error) {
	if len(data) == 0 || string(data) == "\xff\xff" {
		return 0, nil, nil
	}
	if len(data) >= 2 {
		count, end := int(int16(binary.BigEndian.Uint16(data))), 2
		if count == -1 {
			return 0, nil, malformed("received copy data after EOF marker")
		} else if count != len(r.columns) {
			return 0, nil, malformed("row field count is %d, expected %d", count, len(r.columns))
		}
		for ; count > 0 && end+4 <= len(data); count-- {
			n := length(data[end:])
			if end += 4 + max(0, n); n < -1 {
				return 0, nil, malformed("invalid field size")
			}
		}
		if count == 0 && end <= len(data) {
			return end, data[2:end], nil
		}
	}
	if atEOF {
		return 0, nil, errTruncated
	}
	return 0, nil, nil
}

func (r *Reader) decodeBinary(row []byte) (err error) {
	for i := range r.values {
		n := length(row)
		if n < 0 {
			r.values[i] = datum.Value{}
		} else if r.values[i], err = r.style.ParseBinary(row[4:4+n], r.columns[i].Type); err != nil {
			r.Column = r.columns[i].Name
			return err
		}
		row = row[4+max(0, n):]
	}
	return nil
}
