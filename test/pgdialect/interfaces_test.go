package pgdialect

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/process"
)

// Every interface trims a char(n) and keeps the scales in jsonb. COPY has the session's time zone.
func TestValuesThroughInterfaces(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s, ctx := startProcess(t), t.Context()
	c := connect(t, urlOf(s))
	must(t, c.Exec(ctx, `SET timezone = 'Asia/Tokyo'; CREATE TABLE t (code char(5) PRIMARY KEY, j jsonb,
		z timestamptz DEFAULT now(), at timestamp DEFAULT now()) WITH (partitions = 1)`).Close())
	_, err := c.CopyFrom(ctx, strings.NewReader("a    \t1.0\nb \t0\nc\t0\nd\t0\n"), "COPY t (code, j) FROM STDIN")
	must(t, err)

	client, reply := process.Client{URL: s.URL}, new(json.RawMessage)
	call := func(method, path, body string) {
		must(t, client.Call(ctx, method, "/v1/tables/default/t/rows"+path, "application/json", strings.NewReader(body), nil, reply))
	}
	call("GET", "/a%20", "")
	call("POST", "?mode=upsert", `{"code": "b    ", "j": 2.0}`)
	call("POST", "?mode=delete", `{"code": "d    "}`)

	producer, err := kgo.NewClient(kgo.SeedBrokers(s.Kafka), kgo.DefaultProduceTopic("default.t"))
	must(t, err)
	defer producer.Close()
	must(t, producer.ProduceSync(ctx, kgo.StringRecord(`{"code": "c    ", "j": 3.0}`)).FirstErr())

	results, err := c.Exec(ctx, "SELECT code::text, j, at = z FROM t ORDER BY 1").ReadAll()
	must(t, err)
	if got, want := fmt.Sprintf("%s", results[0].Rows), "[[a 1.0 t] [b 2.0 f] [c 3.0 f]]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
