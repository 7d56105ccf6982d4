package datafile

import (
	"math/bits"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/s2"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/snappy"
	"github.com/parquet-go/parquet-go/encoding"
)

// The encodings of a file are chosen from its first sampleRows rows, or fewer if they take sampleBytes.
const (
	sampleRows  = 16_384
	sampleBytes = 8 << 20
)

// maxDistinct is the number of different values up to which a dictionary is used: a fifth of a row
// group, as in DuckDB.
const maxDistinct = 24_576

// encoding returns the encoding of column i for a file whose first rows are sample, which may be nil.
func (c *column) encoding(i int, sample *Batch) encoding.Encoding {
	integer := c.leaf == leafInt32 || c.leaf == leafInt64 || c.leaf == leafDecimal32 || c.leaf == leafDecimal64
	switch {
	case sample == nil || c.typ.Elem != nil || c.leaf == leafBool || c.leaf == leafDecimal128:
		// A dictionary would bypass the bounds of wideDecimal.
		return &parquet.Plain
	case repeats(sample.columns[i]):
		return &parquet.RLEDictionary
	case integer && hasSmallDeltas(sample.columns[i]):
		return &parquet.DeltaBinaryPacked
	}
	return &parquet.Plain
}

// repeats reports whether a column probably has at most maxDistinct values. The Chao1 estimator
// infers the number of unseen values from those that occur once or twice in the sample.
func repeats(values []parquet.Value) bool {
	counts := make(map[uint64]int32, len(values))
	var buf []byte
	for _, v := range values {
		if !v.IsNull() {
			buf = v.AppendBytes(buf[:0])
			counts[xxhash.Sum64(buf)]++
		}
	}
	var occurring [4]int // number of values that occur once, twice and more often
	for _, n := range counts {
		occurring[min(n, 3)]++
	}
	once, twice := occurring[1], occurring[2]
	return once < len(counts) && len(counts)+once*(once-1)/(2*(twice+1)) <= maxDistinct
}

// hasSmallDeltas reports whether the differences between consecutive integers need, on average, at
// most half of their bits.
func hasSmallDeltas(values []parquet.Value) bool {
	var last int64
	needed, plain := 0, 0
	for _, v := range values {
		if v.IsNull() {
			continue
		}
		n, width := v.Int64(), 64
		if v.Kind() == parquet.Int32 {
			n, width = int64(v.Int32()), 32
		}
		needed += bits.Len64(uint64(max(n-last, last-n))) + 1
		plain, last = plain+width, n
	}
	return 0 < needed && 2*needed <= plain
}

// quickSnappy compresses to the same format as parquet-go's codec. That codec searches longer, to
// save a few percent of the size, and so took a fifth of the time of writing a file.
type quickSnappy struct{ snappy.Codec }

// Encode implements compress.Codec.
func (quickSnappy) Encode(dst, src []byte) ([]byte, error) {
	return s2.EncodeSnappy(dst, src), nil
}
