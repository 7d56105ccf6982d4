package rowapi

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/service/ingest"
)

// TestKeptAsJSON checks that appendWriteReply and writeReplyOf produce the same reply.
func TestKeptAsJSON(t *testing.T) {
	t.Parallel()
	at := log.PositionOf(log.Part{Group: 1, Index: 7}, log.Part{Group: 3, Index: 9})
	for _, k := range []*ingest.Result{
		{Position: at},
		{Position: at, Rows: 3, Batches: 2, Rejected: 1, Offsets: []ingest.PartitionOffsets{
			{Partition: 0, First: 1, Last: 1}, {Partition: 2, First: 9, Last: 11}, {Partition: 10, First: 4, Last: 5},
		}},
	} {
		var got wire.WriteReply
		if err := json.Unmarshal(appendWriteReply(nil, k, at), &got); err != nil {
			t.Fatal(err)
		}
		if want := writeReplyOf(k); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
		if k.Rows > 0 && !reflect.DeepEqual(got.Offsets, map[string]wire.OffsetRange{"0": {First: 1, Last: 1}, "2": {First: 9, Last: 11}, "10": {First: 4, Last: 5}}) {
			t.Errorf("offsets are %v", got.Offsets)
		}
	}
}

func TestReplyOfAFailedWrite(t *testing.T) {
	t.Parallel()
	if reply := writeReplyOf(&ingest.Result{}); reply.RowCount != 0 || reply.Position != "" {
		t.Errorf("no rows were stored, but the reply is %+v", reply)
	}
	hint := resumeHint(&ingest.Result{Rows: 1000, Unknown: true})
	if !strings.Contains(hint, "after the first 1000 were stored is unknown") {
		t.Errorf("the hint is %q", hint)
	}
}
