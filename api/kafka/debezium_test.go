package kafka

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/api/kafka/errcode"
)

const (
	debeziumInsert = `{"op":"c","after":{"id":1,"name":"large","heat":1.5}}`
	debeziumUpdate = `{"op":"u","after":{"id":1,"name":"__debezium_unavailable_value","heat":2.5}}`
	debeziumNewKey = `{"op":"c","after":{"id":1,"name":"__debezium_unavailable_value","heat":2.5}}`
)

func (k *stack) wantLargeValueKept() {
	k.t.Helper()
	want := []string{`1 {"id":1,"name":"large","heat":1.5}`, `1 {"id":1,"name":"large","heat":2.5}`}
	if got := k.consumed("iot.sensors", 2); !slices.Equal(got, want) {
		k.t.Errorf("got %q, want %q", got, want)
	}
}

func TestDebeziumUpdateKeepsLargeValues(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.sensors(1)
	w := k.dial()
	if r := w.produce("iot.sensors", 0, rowBatch(-1, 0, debeziumUpdate)); r.ErrorCode != errcode.None {
		t.Fatalf("the repeated update of a deleted row: %+v", r)
	}
	r := w.produce("iot.sensors", 0, rowBatch(-1, 0, debeziumNewKey))
	if r.ErrorCode != errcode.InvalidRecord || !strings.Contains(*r.ErrorMessage, "REPLICA IDENTITY FULL") {
		t.Fatalf("without a stored row: %+v", r)
	}
	if r := w.produce("iot.sensors", 0, rowBatch(-1, 0, debeziumInsert, debeziumUpdate)); r.ErrorCode != errcode.None {
		t.Fatalf("%+v", r)
	}
	k.wantLargeValueKept()
}

func TestDebeziumUpdateInTransaction(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.sensors(1)
	commit := func(id string, batches ...string) error {
		c := k.client(kgo.TransactionalID(id))
		err := c.BeginTransaction()
		for _, value := range batches {
			err = errors.Join(err, c.ProduceSync(t.Context(), &kgo.Record{Topic: "iot.sensors", Value: []byte(value)}).FirstErr())
		}
		return errors.Join(err, c.EndTransaction(t.Context(), kgo.TryCommit))
	}
	if commit("first", debeziumNewKey) == nil {
		t.Error("a placeholder without a stored row was committed")
	}
	if err := commit("second", debeziumUpdate, debeziumInsert, debeziumUpdate); err != nil {
		t.Fatal(err)
	}
	k.wantLargeValueKept()
}
