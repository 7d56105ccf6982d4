package integration

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// postRows sends a file to a table and returns the reply.
func (s *served) postRows(path, contentType string, body []byte) string {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.t.Context(), http.MethodPost, s.url+path, bytes.NewReader(body))
	if err != nil {
		s.t.Fatal(err)
	}
	r.Header.Set("Content-Type", contentType)
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		s.t.Fatal(err)
	}
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text)
}

// Requests bring Parquet and Arrow too. A damaged file is refused and takes nothing down.
func TestFilesInRequests(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := startWith(t, nil)
	s.sql(`CREATE TABLE things (id BIGINT PRIMARY KEY, name TEXT, price DECIMAL(12,2), at TIMESTAMP)`)
	const path = "/v1/tables/default/things/rows?ignore_unknown=true&mode=upsert"
	for file, media := range map[string]string{
		"pyarrow.parquet": "application/vnd.apache.parquet", "pyarrow.arrows": "application/vnd.apache.arrow.stream", "pyarrow.arrow": "application/vnd.apache.arrow.file",
	} {
		raw, err := os.ReadFile(filepath.Join("..", "..", "internal", "format", "tabular", "testdata", file))
		if err != nil {
			t.Fatal(err)
		}
		s.sql(`DELETE FROM things`)
		s.want(s.postRows(path, media, raw), `"row_count":3`)
		if got := s.sql(`SELECT * FROM things ORDER BY id LIMIT 1`, "--format", "csv"); got != "id,name,price,at\n1,\"a \"\"b\"\"\",12.30,2024-01-02T03:04:05.678\n" {
			t.Errorf("%s became\n%s", file, got)
		}
		for at := 100; at < len(raw); at += len(raw) / 12 {
			damaged := bytes.Clone(raw)
			for i := range 8 {
				damaged[min(at+i, len(raw)-1)] ^= 0x7f
			}
			if reply := s.postRows(path, media, damaged); strings.Contains(reply, "internal") || !strings.Contains(reply, "row_count") {
				t.Errorf("%s, damaged at byte %d: %s", file, at, reply)
			}
		}
		s.want(s.postRows(path, media, raw[:len(raw)/2]), `"code":"invalid_value"`)
	}
}
