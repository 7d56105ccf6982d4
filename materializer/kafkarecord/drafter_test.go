package kafkarecord

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
)

func TestRefusedRecords(t *testing.T) {
	t.Parallel()
	text := datum.TextOf
	for _, c := range []struct {
		config map[string]string
		row    [4]datum.Value
		unset  bool
		want   problem.Code
	}{
		{unset: true, want: problem.NotNull},
		{row: [4]datum.Value{2: text("no JSON")}, want: problem.InvalidValue},
		{row: [4]datum.Value{2: text(`[{"value":"without key"}]`)}, want: problem.InvalidValue},
		{row: [4]datum.Value{2: datum.BoolOf(true)}, want: problem.InvalidValue},
		{row: [4]datum.Value{3: text("no time")}, want: problem.InvalidValue},
		{row: [4]datum.Value{3: datum.IntOf(datum.TimestampTZ, 4_000_000_000)}, want: problem.OutOfRange},
		{config: map[string]string{timestampAhead: "4000000"}, row: [4]datum.Value{3: datum.IntOf(datum.TimestampTZ, 4_000_000_000)}},
		{config: map[string]string{timestampType: appendTime}, row: [4]datum.Value{3: datum.IntOf(datum.TimestampTZ, 4_000_000_000)}},
		{config: map[string]string{catalog.CleanupPolicy: "compact"}, row: [4]datum.Value{1: text("x")}, want: problem.NotNull},
		{config: map[string]string{maxMessageBytes: "200"}, row: [4]datum.Value{1: text(strings.Repeat("x", 200))}, want: problem.BodyTooLarge},
	} {
		d := NewDrafter(catalog.NewTopicTable("t", catalog.Topic{Partitions: 1, Config: c.config}), 0)
		values, set := record(c.row[0], c.row[1], c.row[2], c.row[3])
		set[catalog.TopicValue] = !c.unset
		_, err := d.Add(values, set)
		if p := problem.As(err); (p == nil) != (c.want == "") || p != nil && p.Code != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// A batch never exceeds the topic's size limit.
func TestManyRecordsTakeSeveralBatches(t *testing.T) {
	t.Parallel()
	d := NewDrafter(catalog.NewTopicTable("t", catalog.Topic{Partitions: 1, Config: map[string]string{maxMessageBytes: "1000"}}), 0)
	for range 100 {
		if _, err := d.Add(record(datum.TextOf("key"), datum.TextOf(strings.Repeat("v", 50)), datum.Value{}, datum.Value{})); err != nil {
			t.Fatal(err)
		}
	}
	all := d.Mutations()
	if len(all) < 7 || len(all) > 15 {
		t.Errorf("%d batches", len(all))
	}
	for _, m := range all {
		if len(m.Row)-1 > 1000 {
			t.Errorf("a batch of %d bytes", len(m.Row)-1)
		}
	}
}

// record returns the values of a row and a mask that marks all of them as set.
func record(key, value, headers, at datum.Value) ([]datum.Value, []bool) {
	return []datum.Value{key, value, headers, at}, []bool{true, true, true, true}
}
