package http

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/ipc"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

func (s *stack) asArrow(sql string) answer {
	s.t.Helper()
	request, err := json.Marshal(wire.SQLRequest{SQL: sql})
	must(s.t, err)
	return s.do(http.MethodPost, "/v1/sql", bytes.NewReader(request), "Accept", mediaArrow)
}

func TestArrowOfEveryType(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	a := s.asArrow(`SELECT * FROM (VALUES (true, -1::SMALLINT, 2147483647, 9007199254740993, 1.5::REAL, 0.1::DOUBLE, -12.34::DECIMAL(9,2), 'ü', 'ab'::BLOB,
		DATE '1969-12-31', TIME '12:00:00.000001', TIMESTAMP '2024-02-29 00:00:00', TIMESTAMPTZ '2024-02-29 02:00:00+02',
		'8b1ab7d1-0000-4000-8000-0123456789ab'::UUID, '{"a":1}'::JSON, ['x', NULL], 170141183460469231731::HUGEINT, 7::UTINYINT, INTERVAL 1 DAY),
		(NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL, NULL))
		v(bool, small, int, big, real, double, decimal, text, blob, date, time, ts, tz, uuid, json, list, huge, tiny, interval)`)
	if a.status != http.StatusOK || a.header.Get("Content-Type") != mediaArrow || a.header.Get("Kalam-Position") == "" {
		t.Fatalf("status %d, header %v, %.300s", a.status, a.header, a.body)
	}
	r, err := ipc.NewReader(bytes.NewReader(a.body))
	must(t, err)
	defer r.Release()
	if !r.Next() {
		t.Fatal("no batch", r.Err())
	}
	got, err := r.RecordBatch().MarshalJSON()
	must(t, err)
	const want = `[{"big":9007199254740993,"blob":"YWI=","bool":true,"date":"1969-12-31","decimal":"-12.34","double":0.1,"huge":"170141183460469231731","int":2147483647,` +
		`"interval":"1 day","json":"{\"a\":1}","list":["x",null],"real":1.5,"small":-1,"text":"ü","time":"12:00:00.000001","tiny":7,"ts":"2024-02-29T00:00:00Z",` +
		`"tz":"2024-02-29T00:00:00Z","uuid":"ixq30QAAQACAAAEjRWeJqw=="}`
	if !bytes.HasPrefix(got, []byte(want)) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if r.RecordBatch().NumRows() != 2 || r.RecordBatch().Column(7).NullN() != 1 {
		t.Errorf("%d rows", r.RecordBatch().NumRows())
	}
	if f := r.Schema().Field(13); f.Type.String() != "extension<arrow.uuid>" && f.Type.Name() != "fixed_size_binary" {
		t.Errorf("uuid is %s", f.Type)
	}
	if refused := s.asArrow("SELECT nothing"); refused.status == http.StatusOK || !bytes.Contains(refused.body, []byte(`"error"`)) {
		t.Errorf("a refused query: status %d, %s", refused.status, refused.body)
	}
	if none := s.asArrow("CREATE SCHEMA a"); none.status != http.StatusOK {
		t.Errorf("a statement without rows: status %d, %s", none.status, none.body)
	}
}

// TestEndlessResults reads the first megabytes of unbounded results. A server that buffered them
// would send nothing.
func TestEndlessResults(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := newStack(t, RequestLimits{})
	for _, format := range []string{"application/json", mediaNDJSON, "text/csv", mediaArrow, mediaParquet} {
		ctx, cancel := context.WithCancel(t.Context())
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url+"/v1/sql",
			bytes.NewReader([]byte(`{"sql":"SELECT range AS i, 'text of row ' || range AS t FROM range(1000000000000000)"}`)))
		must(t, err)
		r.Header.Set("Accept", format)
		reply, err := http.DefaultClient.Do(r)
		must(t, err)
		if n, err := io.CopyN(io.Discard, reply.Body, 4<<20); err != nil {
			t.Errorf("%s: %v after %d bytes", format, err, n)
		}
		cancel()
		reply.Body.Close()
	}
}
