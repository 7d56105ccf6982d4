package materializer

import (
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/kafkarecord"
)

// record returns the values of a row, and that all of them are set.
func record(key, value, headers, at datum.Value) ([]datum.Value, []bool) {
	return []datum.Value{key, value, headers, at}, []bool{true, true, true, true}
}

// What is written as rows is read as the same rows, and lies where a producer would put it.
func TestRowsBecomeRecords(t *testing.T) {
	t.Parallel()
	l := newTopicLedger(t)
	d := kafkarecord.NewDrafter(l.topic, 7_000_000)
	none := datum.Value{}
	for _, r := range [][4]datum.Value{
		{datum.TextOf("a"), datum.TextOf(`{"x":"\\n"}`), datum.JSONOf(`{"b":"2","a":null}`), none},
		{datum.IntOf(datum.BigInt, 42), datum.JSONOf(`{"n":1}`), datum.JSONOf(`[{"key":"k","base64":"/w=="}]`), datum.IntOf(datum.TimestampTZ, 1_234_567)},
		{none, none, none, none},
		{datum.BlobOf([]byte{0xff}), datum.BlobOf([]byte{0, 1}), none, none},
	} {
		if _, err := d.Add(record(r[0], r[1], r[2], r[3])); err != nil {
			t.Fatal(err)
		}
	}
	if d.Rows() != 4 {
		t.Errorf("%d rows", d.Rows())
	}
	l.mustWrite(d.Mutations()...)
	var got []string
	for p := range l.topic.Partitions {
		for _, c := range l.changes(log.Partition{Table: l.topic.ID, ID: log.PartitionID(p)}) {
			row, err := l.topic.DecodeRow(c.New)
			if err != nil {
				t.Fatal(err)
			}
			var line []string
			for i := range 4 {
				line = append(line, row.Column(i).String())
			}
			got = append(got, strings.Join(line, " "))
		}
	}
	slices.Sort(got)
	want := []string{
		`42 {\x22n\x22:1} [{"key":"k","base64":"/w=="}] 1970-01-01 00:00:01.234+00`,
		`NULL NULL NULL 1970-01-01 00:00:07+00`,
		`\xFF \x00\x01 NULL 1970-01-01 00:00:07+00`,
		`a {\x22x\x22:\x22\x5C\x5Cn\x22} [{"key":"a","value":null},{"key":"b","value":"2"}] 1970-01-01 00:00:07+00`,
	}
	if !slices.Equal(got, want) || d.Rows() != 0 || len(d.Mutations()) != 0 {
		t.Errorf("the rows are %q, and then %d more", got, d.Rows())
	}
}
