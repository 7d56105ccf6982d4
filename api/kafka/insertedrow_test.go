package kafka

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/kafkarecord"
)

// Consumers read the records that SQL has appended beside those of producers.
func TestRecordsOfSQL(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	if err := k.client(kgo.DefaultProduceTopic("mixed")).ProduceSync(t.Context(), kgo.KeyStringRecord("a", "sent")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	d := kafkarecord.NewDrafter(k.server.topics.Current().ByName("mixed").Table, 5_000_000)
	for i := range int64(2) {
		row := []datum.Value{datum.IntOf(datum.BigInt, i), datum.TextOf("inserted"), datum.JSONOf(`{"from": "sql"}`), {}}
		if _, err := d.Add(row, []bool{true, true, true, false}); err != nil {
			t.Fatal(err)
		}
	}
	k.write(d.Mutations())
	var got []string
	for _, r := range poll(t, k.consumer(kgo.ConsumeTopics("mixed")), 3) {
		got = append(got, fmt.Sprintf("%d %s=%s %s", r.Offset, r.Key, r.Value, r.Headers))
		if r.Offset > 0 && r.Timestamp.UnixMilli() != 5000 {
			t.Errorf("the time is %s", r.Timestamp)
		}
	}
	if want := []string{"0 a=sent []", "1 0=inserted [{from sql}]", "2 1=inserted [{from sql}]"}; !slices.Equal(got, want) {
		t.Errorf("consumed %q, want %q", got, want)
	}
}
