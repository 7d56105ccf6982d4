package kafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/api/schemaregistry"
	"kalamlog.dev/kalam/internal/sql/datum"
)

func TestFormatsOfTheDefaultSchema(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	k.createTable("default", "things", 1, 1, column("id", datum.BigInt))
	for _, name := range []string{"things", "things.changes", "things.avro", "default.things.protobuf"} {
		if k.server.topics.Current().ByName(name) == nil {
			t.Errorf("there is no topic %s", name)
		}
	}
	if k.server.topics.Current().ByName("other.things.avro") != nil {
		t.Error("a topic of another schema is found")
	}
}

// TestRecordsInFormats consumes a table in each format of the schema registry, and reads the records
// as those of a producer are read.
func TestRecordsInFormats(t *testing.T) {
	t.Parallel()
	k := startStack(t, nil)
	sensors := k.sensors(1)
	k.putRow(sensors, 1, "one")
	k.remove(sensors, 1)
	plain := poll(t, k.consumer(kgo.ConsumeTopics("iot.sensors")), 2)
	for _, suffix := range []string{".avro", ".protobuf", ".jsonschema"} {
		records := poll(t, k.consumer(kgo.ConsumeTopics("iot.sensors"+suffix)), 2)
		for i, r := range records {
			key := must(k.schemas.Decode(t.Context(), r.Key, nil))(t)
			if string(key) != `{"id":1}` || r.Offset != int64(i) || !r.Timestamp.Equal(plain[i].Timestamp) {
				t.Errorf("%s: record %d has the offset %d and the key %s", suffix, i, r.Offset, key)
			}
		}
		if value := must(k.schemas.Decode(t.Context(), records[0].Value, nil))(t); suffix != ".protobuf" && string(value) != string(plain[0].Value) {
			t.Errorf("%s: %s, want %s", suffix, value, plain[0].Value)
		}
		if records[1].Value != nil || schemaregistry.IsPayload(plain[0].Value) {
			t.Errorf("%s: a delete has a value, or JSON is taken for a payload", suffix)
		}
	}
}
