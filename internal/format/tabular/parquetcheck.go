package tabular

import (
	"bufio"
	"fmt"
	"hash/crc32"
	"io"
	"strings"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// This file finds the faults of a Parquet file that the library does not report as such.

// isEncrypted reports whether the footer or some columns of a file are encrypted. opening is the
// error of parquet.OpenFile, which has no type for this.
func isEncrypted(file io.ReaderAt, opening error) bool {
	var magic [4]byte
	_, _ = file.ReadAt(magic[:], 0)
	return string(magic[:]) == "PARE" || opening != nil && strings.Contains(opening.Error(), "DecryptionConfig")
}

// checkTypes refuses unknown physical types, which the library reads as NULL.
func checkTypes(f *parquet.File) error {
	for _, e := range f.Metadata().Schema {
		if e.Type.Valid && (e.Type.V < format.Boolean || e.Type.V > format.FixedLenByteArray) {
			return fmt.Errorf("column %q has the unknown type %d", e.Name, e.Type.V)
		}
	}
	return nil
}

// checkDictionaries verifies the checksums of dictionary pages. The library verifies only those of
// data pages.
func checkDictionaries(f *parquet.File) error {
	in := bufio.NewReaderSize(nil, 512)
	for _, group := range f.Metadata().RowGroups {
		for i := range group.Columns {
			column := &group.Columns[i].MetaData
			if column.DictionaryPageOffset <= 0 {
				continue
			}
			in.Reset(io.NewSectionReader(f, column.DictionaryPageOffset, column.TotalCompressedSize))
			var header format.PageHeader
			if err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(in)).Decode(&header); err != nil || header.CRC == 0 {
				continue // the library reports a bad header
			}
			sum := crc32.NewIEEE()
			if _, err := io.CopyN(sum, in, int64(header.CompressedPageSize)); err != nil || sum.Sum32() != uint32(header.CRC) {
				return fmt.Errorf("the dictionary of column %q has a wrong checksum", strings.Join(column.PathInSchema, "."))
			}
		}
	}
	return nil
}
