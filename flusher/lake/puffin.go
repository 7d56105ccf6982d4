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

// puffin builds a file of deletion vectors; see https://iceberg.apache.org/puffin-spec/.
type puffin struct {
	body  []byte
	blobs []object
}

// add appends the deletion vector of a data file, and returns where it lies.
func (p *puffin) add(dataFile string, rows *roaring64.Bitmap) (offset, length int64, err error) {
	bitmap, err := rows.ToBytes()
	vector, start := append([]byte(vectorMagic), bitmap...), len(p.body)
	p.body = append(binary.BigEndian.AppendUint32(p.body, uint32(len(vector))), vector...)
	p.body = binary.BigEndian.AppendUint32(p.body, crc32.ChecksumIEEE(vector))
	offset, length = int64(len(puffinMagic)+start), int64(len(p.body)-start)
	p.blobs = append(p.blobs, object{
		"type": "deletion-vector-v1", "fields": []int{rowPositionField}, "snapshot-id": -1, "sequence-number": -1, "offset": offset, "length": length,
		"properties": object{"referenced-data-file": dataFile, "cardinality": strconv.FormatUint(rows.GetCardinality(), 10)},
	})
	return offset, length, err
}

func (p *puffin) finish() ([]byte, error) {
	footer, err := json.Marshal(object{"blobs": p.blobs})
	magic, flags := []byte(puffinMagic), make([]byte, 4)
	return slices.Concat(magic, p.body, magic, footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), flags, magic), err
}
