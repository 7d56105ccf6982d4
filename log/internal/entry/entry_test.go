package entry

import (
	"bytes"
	"slices"
	"testing"
)

func FuzzDecodeEntry(f *testing.F) {
	f.Add(Append(nil, 5, [][]byte{[]byte("a"), nil, []byte("batch")}))
	f.Add(Append(nil, -1, nil))
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, data []byte) {
		var e Entry
		if err := Decode(data, &e); err != nil {
			return
		}
		var again Entry
		if err := Decode(Append(nil, e.Timestamp, e.Batches), &again); err != nil {
			t.Fatal(err)
		}
		if again.Timestamp != e.Timestamp || !slices.EqualFunc(again.Batches, e.Batches, bytes.Equal) {
			t.Fatalf("%v became %v", e, again)
		}
	})
}
