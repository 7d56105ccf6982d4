package row_test

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

func drawChange(t *rapid.T) row.Change {
	rowOf := func(label string, version uint32) []byte {
		return append([]byte{row.Format, byte(version)}, drawBytes(t, label)...)
	}
	c := row.Change{
		Op:        rapid.SampledFrom([]row.ChangeOp{row.Inserted, row.Updated, row.Deleted}).Draw(t, "op"),
		Partition: log.Partition{Table: 1000, ID: 3}, Offset: log.Offset(rapid.Uint64().Draw(t, "offset")), Index: 5, Timestamp: 7,
		Batch: rapid.Uint32().Draw(t, "batch"), Key: drawBytes(t, "key"),
	}
	if rapid.Bool().Draw(t, "previous") {
		c.HasPrevious = true
		c.Previous = log.Offset(rapid.Uint64Max(uint64(c.Offset)).Draw(t, "previous"))
	}
	if c.Op != row.Inserted {
		c.Old, c.OldSchema, c.Schema = rowOf("old", 2), 2, 2
	}
	if c.Op != row.Deleted {
		c.New, c.Schema = rowOf("new", 3), 3
	}
	return c
}

func recordOf(c *row.Change) log.Record {
	return log.Record{Partition: c.Partition, Offset: c.Offset, Index: c.Index, Timestamp: c.Timestamp, Data: row.AppendChange(nil, c)}
}

func TestChangeRoundTrip(t *testing.T) {
	seed.Rapid(t)
	rapid.Check(t, func(t *rapid.T) {
		c := drawChange(t)
		got, err := row.DecodeChange(recordOf(&c))
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, c) {
			t.Fatalf("got %+v, want %+v", got, c)
		}
	})
}

func FuzzDecodeChange(f *testing.F) {
	changes := rapid.Custom(drawChange)
	for i := range 20 {
		c := changes.Example(i)
		f.Add(uint64(c.Offset), recordOf(&c).Data)
	}
	f.Fuzz(func(t *testing.T, offset uint64, raw []byte) {
		c, err := row.DecodeChange(log.Record{Offset: log.Offset(offset), Data: raw})
		if err != nil {
			if !errors.Is(err, row.ErrDamaged) {
				t.Fatal(err)
			}
			return
		}
		again, err := row.DecodeChange(recordOf(&c))
		if err != nil || !bytes.Equal(again.Key, c.Key) || !bytes.Equal(again.New, c.New) || !bytes.Equal(again.Old, c.Old) {
			t.Fatalf("a decoded change does not encode: %v", err)
		}
	})
}

func drawBytes(t *rapid.T, label string) []byte {
	return rapid.SliceOfN(rapid.Byte(), 0, 20).Draw(t, label)
}
