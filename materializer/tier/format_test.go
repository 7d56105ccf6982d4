package tier

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"kalamlog.dev/kalam/log"
)

// batchOf returns a record batch with two records, of which only the header is valid.
func batchOf(size int, maxTime uint8) []byte {
	b := make([]byte, size)
	n := size - 12
	b[9], b[10], b[11], b[16], b[26], b[42], b[60] = byte(n>>16), byte(n>>8), byte(n), 2, 1, maxTime, 2
	return b
}

func readAll(data []byte) (all []log.Record, _ error) {
	blocks, err := readIndex(bytes.NewReader(data), int64(len(data)))
	for _, b := range blocks {
		records, err := b.read(bytes.NewReader(data), log.Partition{})
		if err != nil {
			return nil, err
		}
		all = append(all, records...)
	}
	return all, err
}

func encode(t *testing.T, batches, size int) (data []byte, records []log.Record) {
	var out bytes.Buffer
	w := NewWriter(&out, log.FirstBatches, 10)
	for i := range batches {
		r := log.Record{Offset: log.Offset(10 + 2*i), Index: log.Index(i), Timestamp: int64(100 + i), Data: batchOf(size, uint8(9-i))}
		if next, err := w.Add(&r); err != nil || next != r.Offset+2 {
			t.Fatal(next, err)
		}
		records = append(records, r)
	}
	s, err := w.Finish()
	if err != nil || s.First != 10 || int(s.Last) != 9+2*batches || s.MaxTime != 9 || int(s.Created) != 99+batches || int(s.Bytes) != out.Len() {
		t.Fatalf("%+v, %v", s, err)
	}
	return out.Bytes(), records
}

func TestSegmentOfSeveralBlocks(t *testing.T) {
	data, want := encode(t, 7, blockBytes/3)
	if got, err := readAll(data); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("read %d of %d batches, or other ones: %v", len(got), len(want), err)
	}
}

func TestEveryDamagedByteIsDetected(t *testing.T) {
	data, _ := encode(t, 2, 80)
	for i := range data {
		data[i] ^= 4
		if _, err := readAll(data); !errors.Is(err, ErrDamaged) {
			t.Errorf("with a flipped bit in byte %d: %v", i, err)
		}
		data[i] ^= 4
		if _, err := readAll(data[:i]); !errors.Is(err, ErrDamaged) {
			t.Errorf("with the first %d bytes: %v", i, err)
		}
	}
}
