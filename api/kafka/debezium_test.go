package kafka

import (
	"slices"
	"strings"
	"testing"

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
	table := k.sensors(1)
	k.commitBatches("iot.sensors", []string{debeziumNewKey})
	k.commitBatches("iot.sensors", []string{debeziumUpdate}, []string{debeziumInsert}, []string{debeziumUpdate})
	k.wantLargeValueKept()
	if got := k.deadLetters(table); !slices.Equal(got, []string{debeziumNewKey}) {
		t.Errorf("the dead letters are %q, want the placeholder without a stored row", got)
	}
}
