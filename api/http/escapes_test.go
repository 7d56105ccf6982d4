package http

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
)

// escapedFully escapes every byte of a path segment.
func escapedFully(segment string) string {
	var b strings.Builder
	for _, c := range []byte(segment) {
		fmt.Fprintf(&b, "%%%02X", c)
	}
	return b.String()
}

func TestNamesInPathsAreDecodedOnce(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql("CREATE SCHEMA app; CREATE TABLE app.t (id TEXT PRIMARY KEY)")
	rows := "/v1/tables/" + escapedFully("app") + "/" + escapedFully("t") + "/rows"
	for _, key := range []string{"a/b", "%41", "a+b c"} {
		s.post(rows, map[string]string{"id": key})
		if a := s.do(http.MethodGet, rows+"/"+escapedFully(key), nil); a.status != http.StatusOK || !strings.Contains(string(a.body), key) {
			t.Errorf("the row %s: status %d, %s", key, a.status, a.body)
		}
	}
	at := s.poll("name", "room:1", "ack", "client", "sql", "SELECT id FROM app.t", "poll", "0").Position
	for _, name := range []string{"room:1", "room%3A1", escapedFully("room:1")} {
		s.post("/v1/subscriptions/"+name+"/ack", wire.Ack{Position: at})
	}
	for _, name := range []string{"room%253A1", "%72oom%253A1"} {
		if a := s.do(http.MethodPost, "/v1/subscriptions/"+name+"/ack", strings.NewReader(string(encode(wire.Ack{Position: at})))); a.status != http.StatusNotFound {
			t.Errorf("%s: status %d, %s", name, a.status, a.body)
		}
	}
}

func TestBlobKeyInBase64(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql("CREATE TABLE t (a TEXT, b BLOB, PRIMARY KEY (a, b)); INSERT INTO t VALUES ('YWJj', encode('abc')), ('YWJj', encode('YWJj'))")
	for path, want := range map[string]string{
		"YWJj/YWJj?base64=true":              `{"a":"YWJj","b":"YWJj"}`,
		"YWJj/YWJj?base64=true&columns=true": `{"a":"YWJj","b":"YWJj"}`,
		"YWJj/YWJj":                          `{"a":"YWJj","b":"WVdKag=="}`,
		"YWJj/not*base64?base64=true":        `"error"`,
	} {
		if a := s.do(http.MethodGet, "/v1/tables/default/t/rows/"+path, nil); !strings.Contains(string(a.body), want) {
			t.Errorf("%s: %s, want %s", path, a.body, want)
		}
	}
}
