package storage_test

import (
	"bytes"
	"encoding/binary"
	"iter"
	"testing"

	"kalamlog.dev/kalam/materializer/storage"
)

// evenNumbers has an entry for each even number, whose value is its key.
type evenNumbers struct {
	storage.Reader
	scanned int
}

func numberKey(n int) []byte { return binary.BigEndian.AppendUint32(nil, uint32(n)) }

func (r *evenNumbers) Scan(_ storage.PartitionName, within storage.Range) iter.Seq2[storage.Entry, error] {
	return func(yield func(storage.Entry, error) bool) {
		for n := int(binary.BigEndian.Uint32(within.Start)+1) &^ 1; bytes.Compare(numberKey(n), within.End) < 0; n += 2 {
			if r.scanned++; !yield(storage.Entry{Key: numberKey(n), Value: numberKey(n)}, nil) {
				return
			}
		}
	}
}

func TestSweep(t *testing.T) {
	t.Parallel()
	var s storage.Sweep
	for _, c := range []struct {
		name                           string
		first, step, answered, scanned int
	}{
		{"dense", 0, 1, 100, 50},
		{"scanned before", 99, 1, 0, 0},
		{"all missing", 101, 2, 100, 99},
		{"equal", 400, 0, 100, 1},
		{"descending", 900, -1, 0, 0},
		{"sparse", 1000, 1000, 1, 69},
	} {
		var keys [][]byte
		for i := range 100 {
			keys = append(keys, numberKey(c.first+i*c.step))
		}
		r, answered := new(evenNumbers), 0
		err := s.Values(r, "p", keys, func(i int, value []byte) {
			if exists := keys[i][3]%2 == 0; i != answered || exists != (value != nil) || exists && !bytes.Equal(value, keys[i]) {
				t.Errorf("%s: key %d has the value %x", c.name, i, value)
			}
			answered++
		})
		if err != nil || answered != c.answered || r.scanned != c.scanned {
			t.Errorf("%s: answered %d keys after %d entries, want %d after %d: %v", c.name, answered, r.scanned, c.answered, c.scanned, err)
		}
	}
}
