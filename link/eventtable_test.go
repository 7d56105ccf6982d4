package link

import (
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"strings"
	"testing"
)

func TestEventTable(t *testing.T) {
	t.Parallel()
	c, ctx := shared(t), within(t)
	name := newTable(t, c, `("a""b" TEXT, "order" BIGINT, data JSON, b BLOB, PRIMARY KEY ("a""b", "order")) WITH (type = 'events')`)
	events := c.EventTable(name)
	events.StreamColumn, events.VersionColumn = `a"b`, "order"
	type event struct {
		Order int64
		Data  json.RawMessage `json:"data,omitempty"`
		B     []byte
	}
	all := []event{{1, []byte(`{"n":9223372036854775807}`), nil}, {2, nil, []byte{0, 255}}, {3, []byte(`"12"`), nil}}
	for range 2 {
		if v, err := events.Append(ctx, "s", 0, all[:2], IdempotencyKey(name)); v != 2 || err != nil {
			t.Fatalf("append to a new stream: %d, %v", v, err)
		}
	}
	_, err := events.Append(ctx, "s", 1, all[2])
	if refusal, ok := errors.AsType[*Error](err); !ok || refusal.Conflict == nil || *refusal.Conflict.CurrentVersion != 2 {
		t.Fatalf("append at a stale version: %v", err)
	}

	if _, err := events.Append(ctx, []byte("s"), AnyVersion, all[2]); err == nil {
		t.Fatal("bytes name a stream of type TEXT")
	}

	live := c.Subscribe(ctx, "SELECT * FROM "+name, From("offset:1"))
	expect := func(want []event) {
		for e, err := range live.Events() {
			must(t, err)
			if insert, ok := e.(*Insert); ok {
				if got := rowsOf[event](t, insert.Data); !reflect.DeepEqual(got, want) {
					t.Errorf("live events: got %v, want %v", got, want)
				}
				return
			}
		}
	}
	expect(all[1:2])
	if v, err := events.Append(ctx, "s", AnyVersion, all[2]); v != 3 || err != nil {
		t.Fatalf("append at the end: %d, %v", v, err)
	}
	expect(all[2:])

	read := func(r Range, want ...event) {
		if got, err := Collect(Each[event](events.Read(ctx, "s", r))); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("read %+v: got %v, %v, want %v", r, got, err, want)
		}
	}
	read(Range{}, all...)
	read(Range{From: new(int64(2)), Limit: 1}, all[1])
	read(Range{From: new(int64(2)), Backward: true}, all[1], all[0])
}

// A server that returns no versions still receives the expected one, and the client does not guess.
func TestAppendWithoutAReturnedVersion(t *testing.T) {
	t.Parallel()
	var sent []struct{ Version int64 }
	c := newClient(t, "http://older", HTTPClient(&http.Client{Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
		return answer(http.StatusOK, strings.NewReader(`{"row_count":1,"position":"1:9"}`)), decodeBody(r, &sent)
	})}))
	v, err := c.EventTable("e").Append(within(t), "s", 4, struct{}{})
	if err == nil || !strings.Contains(err.Error(), "the rows are stored") || len(sent) != 1 || sent[0].Version != 5 {
		t.Errorf("sent %v, got %d, %v", sent, v, err)
	}
}

func TestBinaryEventStream(t *testing.T) {
	t.Parallel()
	type event struct {
		Stream []byte
		L      [][]byte
	}
	c, ctx, stream := shared(t), within(t), []byte{255, 0}
	events := c.EventTable(newTable(t, c, `(stream BLOB, version BIGINT, l BLOB[], PRIMARY KEY (stream, version)) WITH (type = 'events')`))
	_, err := events.Append(ctx, stream, 0, event{L: [][]byte{stream}})
	must(t, err)
	if got, err := Collect(Each[event](events.Read(ctx, stream, Range{}))); err != nil || !reflect.DeepEqual(got, []event{{stream, [][]byte{stream}}}) {
		t.Errorf("read %v, %v", got, err)
	}
}
