package datafile

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

// Extent is a part of a file that can be read and verified on its own.
type Extent struct {
	Start, End int64
	Pages      bool // it consists of whole pages of one column; other bytes have no checksum
}

// Extents divides a file into extents, in order and without gaps. The last one has the page indexes and
// the footer, and only that one is read. An extent of several pages has at most limit bytes.
func Extents(r io.ReaderAt, size, limit int64) ([]Extent, error) {
	f, err := parquet.OpenFile(r, size, parquet.SkipBloomFilters(true), parquet.SkipMagicBytes(true))
	if err != nil {
		return nil, fmt.Errorf("read Parquet footer: %w", err)
	}
	var pages []Extent
	indexes := f.OffsetIndexes() // one for each column of each row group, or none
	for _, group := range f.Metadata().RowGroups {
		for i := range group.Columns {
			var locations []format.PageLocation
			if len(indexes) > 0 {
				locations, indexes = indexes[0].PageLocations, indexes[1:]
			}
			pages = appendChunk(pages, &group.Columns[i].MetaData, locations, limit)
		}
	}
	slices.SortFunc(pages, func(a, b Extent) int { return cmp.Compare(a.Start, b.Start) })
	var all []Extent
	end := int64(0)
	for _, e := range pages {
		if e.Start < end || e.End <= e.Start || e.End >= size {
			return nil, errors.New("read Parquet footer: the pages overlap or exceed the file")
		}
		if e.Start > end {
			all = append(all, Extent{Start: end, End: e.Start})
		}
		all, end = append(all, e), e.End
	}
	return append(all, Extent{Start: end, End: size}), nil
}

// appendChunk appends the extents of a column chunk.
func appendChunk(all []Extent, chunk *format.ColumnMetaData, pages []format.PageLocation, limit int64) []Extent {
	if chunk.TotalCompressedSize == 0 {
		return all
	}
	start := cmp.Or(chunk.DictionaryPageOffset, chunk.DataPageOffset)
	end := start + chunk.TotalCompressedSize
	for _, p := range pages {
		if p.Offset > start && p.Offset+int64(p.CompressedPageSize)-start > limit {
			all, start = append(all, Extent{start, p.Offset, true}), p.Offset
		}
	}
	return append(all, Extent{start, end, true})
}

// Check compares the pages in data, the content of e, with the checksums in their headers.
func (e Extent) Check(data []byte) error {
	for e.Pages && len(data) > 0 {
		var h format.PageHeader
		r := new(thrift.CompactProtocol).NewReaderFromBytes(data)
		if err := thrift.NewDecoder(r).Decode(&h); err != nil {
			return fmt.Errorf("read Parquet page header: %w", err)
		}
		data = data[r.BytesRead():]
		if h.CompressedPageSize < 0 || int(h.CompressedPageSize) > len(data) {
			return errors.New("a Parquet page exceeds its column")
		}
		if crc32.ChecksumIEEE(data[:h.CompressedPageSize]) != uint32(h.CRC) {
			return errors.New("a Parquet page has a wrong checksum")
		}
		data = data[h.CompressedPageSize:]
	}
	return nil
}
