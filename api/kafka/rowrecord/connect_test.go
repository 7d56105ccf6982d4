package rowrecord

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/format/recordbatch"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/drafting"
)

// What the schemas of Kafka Connect say of numbers and texts is kept.
func TestTypesOfConnect(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ column, schema, value, want string }{
		{"DATE", `"name":"io.debezium.time.Date"`, `20454`, "2026-01-01"},
		{"DATE", `"name":"org.apache.kafka.connect.data.Date"`, `-1`, "1969-12-31"},
		{"TIME", `"name":"io.debezium.time.MicroTime"`, `3723000004`, "01:02:03.000004"},
		{"TIME", `"name":"io.debezium.time.NanoTime"`, `3723000004000`, "01:02:03.000004"},
		{"TIME", `"name":"org.apache.kafka.connect.data.Time"`, `3723000`, "01:02:03"},
		{"TIMESTAMP", `"name":"io.debezium.time.MicroTimestamp"`, `1767225600000001`, "2026-01-01 00:00:00.000001"},
		{"TIMESTAMPTZ", `"name":"org.apache.kafka.connect.data.Timestamp"`, `1767225600000`, "2026-01-01 00:00:00+00"},
		{"TIMESTAMPTZ", `"name":"io.debezium.time.ZonedTimestamp"`, `"2026-01-01T02:00:00+02:00"`, "2026-01-01 00:00:00+00"},
		{"TIMESTAMP", `"name":"io.debezium.time.Timestamp"`, `9223372036854775807`, "!out of range for TIMESTAMP"},
		{"TIME", `"name":"io.debezium.time.Time"`, `-1`, "!out of range for TIME"},
		{"DATE", `"name":"io.debezium.time.Date"`, `"x"`, "!not a valid"},
		{"DECIMAL(10,2)", `"name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`, `"MDk="`, "123.45"},
		{"DECIMAL(10,2)", `"name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`, `"/w=="`, "-0.01"},
		{"DECIMAL(10,2)", `"name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}`, `1.5`, "1.50"},
		{"DECIMAL(10,2)", `"name":"io.debezium.data.VariableScaleDecimal"`, `{"scale":1,"value":"DA=="}`, "1.20"},
		{"JSON", `"name":"io.debezium.data.Json"`, `"{\"a\":[1]}"`, `{"a":[1]}`},
		{"TEXT", `"name":"io.debezium.data.Json"`, `"{\"a\":[1]}"`, `{"a":[1]}`},
		{"TEXT", `"name":"io.debezium.data.Enum"`, `"new"`, "new"},
		// These values were recorded from Debezium 3.2.
		{"INTERVAL", `"name":"io.debezium.time.MicroDuration"`, `90000000`, "00:01:30"},
		{"BIGINT", `"name":"io.debezium.time.MicroDuration"`, `90000000`, "90000000"},
		{"INTERVAL", `"name":"io.debezium.time.Interval"`, `"P-1Y-2M3DT0H0M-1.25S"`, "-1 year -2 months 3 days -00:00:01.25"},
		{"DECIMAL(10,2)[]", `"items":{"name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}`, `["AJY=",null,"/zg="]`, "[1.50, NULL, -2.00]"},
		{"DATE[]", `"items":{"name":"io.debezium.time.Date"}`, `[20455]`, "[2026-01-02]"},
		{"JSON[]", `"items":{"name":"io.debezium.data.Json"}`, `["2"]`, "[2]"},
		{"JSONB", `"name":"io.debezium.data.Json"`, `"null"`, "null"},
		{"DATE", `"name":"io.debezium.time.Date"`, `-2147472692`, "infinity"},
		{"DATE", `"name":"io.debezium.time.Date"`, `-735160`, "0044-03-15 (BC)"},
		{"DATE", `"name":"io.debezium.time.IsoDate"`, `"+12000-01-01Z"`, "12000-01-01"},
		{"TIMESTAMP", `"name":"io.debezium.time.MicroTimestamp"`, `-9223372036832400000`, "-infinity"},
		{"TIMESTAMP", `"name":"io.debezium.time.Timestamp"`, `9223372036825200`, "infinity"},
		{"TIME", `"name":"io.debezium.time.ZonedTime"`, `"23:02:03Z"`, "23:02:03"},
		{"TEXT", `"name":"io.debezium.data.Bits","parameters":{"length":"10"}`, `"AwE="`, "0100000011"},
		{"TEXT", `"name":"io.debezium.data.geometry.Point"`, `{"x":1.5,"y":2.0,"srid":null}`, "(1.5,2)"},

		{"BIGINT", `"type":"int64"`, `5`, "5"},
		{"DATE", `"name":"io.debezium.time.Date"`, `null`, "NULL"},
	} {
		table := tableOf(t, catalog.Shared, 1, "id BIGINT", "v "+c.column)
		fields := `"fields":[{"field":"id","type":"int64"},{"field":"v",` + c.schema + `}]`
		for _, value := range []string{
			`{"schema":{` + fields + `},"payload":{"id":1,"v":` + c.value + `}}`,
			`{"schema":{"fields":[{"field":"after",` + fields + `}]},"payload":{"before":null,"after":{"id":1,"v":` + c.value + `},"op":"r"}}`,
		} {
			d := NewDrafter(t.Context(), table, 0, identity.Root, 0, drafting.NewIDs(1), nil)
			m, err := d.Draft(&recordbatch.Record{Value: []byte(value)})
			if want, bad := strings.CutPrefix(c.want, "!"); bad {
				if p := problem.As(err); p == nil || !strings.Contains(p.Message, want) || !strings.Contains(p.Message, `"v"`) {
					t.Errorf("%s: %v, want %q", value, err, want)
				}
				continue
			}
			if err != nil {
				t.Errorf("%s: %v", value, err)
			} else if got := described(t, table, &m); got != "upsert [1 "+c.want+"]" {
				t.Errorf("%s: %s, want %s", value, got, c.want)
			}
		}
	}
}
