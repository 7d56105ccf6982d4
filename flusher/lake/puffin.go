package lake

import (
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
	"slices"
	"strconv"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
)

const (
	puffinMagic      = "PFA1"
	vectorMagic      = "\xd1\xd3\x39\x64"
	rowPositionField = 2147483645
)

// puffin returns a file with the deletion vector of a data file, and the length of the vector, which
// follows puffinMagic; see https://iceberg.apache.org/puffin-spec/. Vectors do not share a file, because
// DuckDB 1.5 can then apply the first one to all data files.
func puffin(dataFile string, rows *roaring64.Bitmap) (file []byte, length int, err error) {
	bitmap, err := rows.ToBytes()
	if err != nil {
		return nil, 0, err
	}
	vector := append([]byte(vectorMagic), bitmap...)
	body := append(binary.BigEndian.AppendUint32(nil, uint32(len(vector))), vector...)
	body = binary.BigEndian.AppendUint32(body, crc32.ChecksumIEEE(vector))
	footer, err := json.Marshal(object{"blobs": []object{{
		"type": "deletion-vector-v1", "fields": []int{rowPositionField}, "snapshot-id": -1, "sequence-number": -1,
		"offset": len(puffinMagic), "length": len(body),
		"properties": object{"referenced-data-file": dataFile, "cardinality": strconv.FormatUint(rows.GetCardinality(), 10)},
	}}})
	magic, flags := []byte(puffinMagic), make([]byte, 4)
	return slices.Concat(magic, body, magic, footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), flags, magic), len(body), err
}
