package http

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"kalamlog.dev/kalam/internal/problem"
)

func gzipped(t *testing.T, text string) string {
	t.Helper()
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := io.WriteString(w, text)
	must(t, err)
	must(t, w.Close())
	return b.String()
}

func encoded(t *testing.T, e encoding.Encoding, text string) string {
	t.Helper()
	out, err := e.NewEncoder().String(text)
	must(t, err)
	return out
}

// TestBodiesAsTheyAreSaved sends one row in the encodings used by Windows, spreadsheets and older
// programs, both as a row and as a parameter.
func TestBodiesAsTheyAreSaved(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{})
	const row, statement = `[{"id": 1, "name": "Zürich"}]`, `{"sql": "INSERT INTO app.items (id, name) VALUES (1, $1)", "params": ["Zürich"]}`
	little, big := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), unicode.UTF16(unicode.BigEndian, unicode.UseBOM)
	zstandard, err := zstd.NewWriter(nil)
	must(t, err)
	defer zstandard.Close()
	for name, c := range map[string]struct {
		save   func(string) string
		header []string
	}{
		"UTF-8 with a mark":       {func(s string) string { return "\xEF\xBB\xBF" + s }, nil},
		"UTF-16 of Windows":       {func(s string) string { return encoded(t, little, s) }, nil},
		"UTF-16, big endian":      {func(s string) string { return encoded(t, big, s) }, nil},
		"UTF-16 without a mark":   {func(s string) string { return encoded(t, little, s)[2:] }, nil},
		"Latin-1, declared":       {func(s string) string { return encoded(t, charmap.Windows1252, s) }, []string{"Content-Type", "application/json; charset=iso-8859-1"}},
		"a DOS code page":         {func(s string) string { return encoded(t, charmap.CodePage866, strings.ReplaceAll(s, "ü", "ж")) }, []string{"Content-Type", "application/json; charset=ibm866"}},
		"CR LF":                   {func(s string) string { return strings.ReplaceAll(s, " ", "\r\n") }, nil},
		"CR":                      {func(s string) string { return strings.ReplaceAll(s, ", ", ",\r") }, nil},
		"gzip":                    {func(s string) string { return gzipped(t, s) }, []string{"Content-Encoding", "gzip"}},
		"zstd":                    {func(s string) string { return string(zstandard.EncodeAll([]byte(s), nil)) }, []string{"Content-Encoding", "zstd"}},
		"gzip of UTF-16":          {func(s string) string { return gzipped(t, encoded(t, little, s)) }, []string{"Content-Encoding", "gzip"}},
		"an array, as x-ndjson":   {func(s string) string { return s }, []string{"Content-Type", "application/x-ndjson"}},
		"a form, as curl says it": {func(s string) string { return s }, []string{"Content-Type", "application/x-www-form-urlencoded"}},
	} {
		for _, route := range []struct{ path, body string }{{itemsPath, row}, {"/v1/sql", statement}} {
			if route.path == "/v1/sql" && strings.HasPrefix(name, "CR") {
				continue
			}
			if a := s.do(http.MethodPost, route.path, strings.NewReader(c.save(route.body)), c.header...); a.status != http.StatusOK {
				t.Errorf("%s, %s: status %d, %s", name, route.path, a.status, a.body)
				continue
			}
			if got := first(s.sql(`DELETE FROM app.items WHERE id = 1 RETURNING name`)); got != `"Zürich"` && got != `"Zжrich"` {
				t.Errorf("%s, %s: stored as %s", name, route.path, got)
			}
		}
	}
}

// TestBodiesThatAreRefused sends bodies that cannot be decoded. The error must state the cause.
func TestBodiesThatAreRefused(t *testing.T) {
	t.Parallel()
	s := newItems(t, RequestLimits{Body: 100_000, RowsBody: 100_000})
	latin := encoded(t, charmap.Windows1252, `{"id": 1, "name": "Zürich", "sql": "SELECT 'Zürich'"}`)
	packed := gzipped(t, `{"id":1,"name":"x","sql":"SELECT 1"}`)
	bomb := gzipped(t, `{"id":1`+strings.Repeat(" ", 1_000_000)+`}`)
	for _, c := range []struct {
		name, body, want string
		code             problem.Code
		header           []string
	}{
		{"Latin-1", latin, "windows-1252", problem.BadRequest, nil},
		{"gzip without a header", packed, "gzip", problem.BadRequest, nil},
		{"no gzip", `{"id": 1, "name": "x", "sql": "SELECT 1"}`, "not gzip", problem.BadRequest, []string{"Content-Encoding", "gzip"}},
		{"half a gzip", packed[:len(packed)-12], "ends within", problem.BadRequest, []string{"Content-Encoding", "gzip"}},
		{"brotli", packed, "gzip or zstd", problem.Unsupported, []string{"Content-Encoding", "br"}},
		{"an unknown charset", "{}", "charset=klingon", problem.Unsupported, []string{"Content-Type", "text/plain; charset=klingon"}},
		{"too much when unpacked", bomb, "larger than 100000", problem.BodyTooLarge, []string{"Content-Encoding", "gzip"}},
		{"a comma too many", `{"id": 1,}`, "comma behind the last", problem.BadJSON, nil},
		{"a comment", "// rows\n{}", "no comments", problem.BadJSON, nil},
	} {
		for _, path := range []string{itemsPath, "/v1/sql"} {
			if e := s.checkError(s.do(http.MethodPost, path, strings.NewReader(c.body), c.header...), c.name+", "+path, c.code); !strings.Contains(e.Message+" "+e.Hint, c.want) {
				t.Errorf("%s, %s: %+v", c.name, path, e)
			}
		}
	}
	if got := first(s.sql(`SELECT count(*) FROM app.items`)); got != "0" {
		t.Errorf("%s rows are stored", got)
	}
}

// TestRepliesArePacked requests compression for results of all sizes, and checks that it is applied
// only where it helps.
func TestRepliesArePacked(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	for rows, packed := range map[string]bool{"1": false, "500": true, "100000": true} {
		for _, accept := range []string{"", "gzip", "br, gzip;q=0.5", "gzip;q=0", "identity"} {
			r := httptest.NewRequest(http.MethodPost, "/v1/sql", strings.NewReader(`{"sql":"SELECT i, 'text' AS t FROM range(`+rows+`) AS a(i)"}`))
			r.Header.Set("Accept", "text/csv")
			r.Header.Set("Accept-Encoding", accept)
			w := httptest.NewRecorder()
			s.server.ServeHTTP(w, r)
			want := packed && (accept == "gzip" || strings.HasPrefix(accept, "br"))
			body := io.Reader(w.Body)
			if w.Header().Get("Content-Encoding") == "gzip" != want {
				t.Errorf("%s rows, accepted %q: header %v", rows, accept, w.Header())
			}
			if want {
				unpacked, err := gzip.NewReader(body)
				must(t, err)
				body = unpacked
			}
			raw, err := io.ReadAll(body)
			must(t, err)
			if lines := bytes.Count(raw, []byte(",text\r\n")); rows != strconv.Itoa(lines) {
				t.Errorf("%s rows, accepted %q: %d lines", rows, accept, lines)
			}
		}
	}
}
