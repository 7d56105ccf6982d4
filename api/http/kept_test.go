package http

import (
	"encoding/json"
	"reflect"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
)

// TestKeptAsJSON compares the two ways in which a reply is written.
func TestKeptAsJSON(t *testing.T) {
	t.Parallel()
	at := log.PositionOf(log.Part{Group: 1, Index: 7}, log.Part{Group: 3, Index: 9})
	for _, k := range []*Result{
		{Position: at},
		{Position: at, Rows: 3, Batches: 2, Rejected: 1},
	} {
		for _, n := range []struct {
			p      log.PartitionID
			offset uint64
		}{{10, 5}, {2, 9}, {10, 4}, {0, 1}, {2, 11}} {
			if k.Rows > 0 {
				k.addOffset(n.p, n.offset)
			}
		}
		var got wire.WriteReply
		if err := json.Unmarshal(k.append(nil, at), &got); err != nil {
			t.Fatal(err)
		}
		if want := k.reply(); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
		if k.Rows > 0 && !reflect.DeepEqual(got.Offsets, map[string]wire.OffsetRange{"0": {First: 1, Last: 1}, "2": {First: 9, Last: 11}, "10": {First: 4, Last: 5}}) {
			t.Errorf("offsets are %v", got.Offsets)
		}
	}
}
