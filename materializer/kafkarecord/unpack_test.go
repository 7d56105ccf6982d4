package kafkarecord

import (
	"bytes"
	"testing"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

func TestRowOverhead(t *testing.T) {
	changes, err := Unpack(recordbatch.New([]recordbatch.Record{{}}))
	if err != nil {
		t.Fatal(err)
	}
	c, err := row.DecodeChange(log.Record{Data: changes[0]})
	if err != nil || len(c.New) != rowOverhead {
		t.Errorf("an empty record has a row of %d bytes: %v", len(c.New), err)
	}
}

func TestUnpackedChangesShareBlocksButNotTheBatch(t *testing.T) {
	records := make([]recordbatch.Record, 1000)
	for i := range records {
		records[i].Value = bytes.Repeat([]byte{byte(i)}, i%100)
	}
	records[1].Value, records[500].Value = nil, make([]byte, 3*blockBytes)
	batch := recordbatch.New(records)
	var changes [][]byte
	var err error
	if n := testing.AllocsPerRun(1, func() { changes, err = Unpack(batch) }); err != nil || n > 100 || len(changes) != len(records) {
		t.Fatalf("%d changes took %v allocations: %v", len(changes), n, err)
	}
	clear(batch)
	topic := &catalog.Table{Versions: []*row.Schema{catalog.TopicSchema()}}
	topic.Schema().Prepare()
	for i, data := range changes {
		_ = append(data, 0xff) // it must not overwrite the next change
		c, err := row.DecodeChange(log.Record{Data: data})
		if err != nil {
			t.Fatal(err)
		}
		r, err := topic.DecodeRow(c.New)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := r.Column(catalog.TopicValue), records[i].Value; got.IsNull() != (want == nil) || want != nil && got.Str() != string(want) {
			t.Errorf("record %d has the value %v", i, got)
		}
	}
}
