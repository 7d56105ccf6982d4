package loader

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/xuri/excelize/v2"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
)

// fakeTable answers a loader as a server with one table and a generated key does.
type fakeTable struct {
	t       *testing.T
	dir     string
	columns []string // such as "n BIGINT"

	mu        sync.Mutex
	user      string
	rows      []string // that have not been deleted
	deleted   int
	replies   map[string]wire.WriteReply
	policy    bool   // the user is refused the statistics
	writeOnly bool   // and the rows
	interrupt func() // ends the load once a part is written, before its reply
}

func newFakeTable(t *testing.T, columns ...string) *fakeTable {
	t.Helper()
	return &fakeTable{t: t, dir: t.TempDir(), columns: columns, replies: make(map[string]wire.WriteReply)}
}

func (f *fakeTable) RoundTrip(r *http.Request) (*http.Response, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	w, key := httptest.NewRecorder(), r.Header.Get("Idempotency-Key")
	reply, replayed := f.replies[key]
	switch {
	case r.URL.Path == "/v1/sql":
		f.query(w, string(body))
		return w.Result(), nil
	case replayed:
		w.Header().Set("Idempotency-Replayed", "true")
	case bytes.Contains(body, []byte("bad")):
		http.Error(w, `{"error":{"code":"invalid_value","message":"a bad value"}}`, http.StatusBadRequest)
		return w.Result(), nil
	default:
		rows, first := strings.SplitAfter(strings.TrimSpace(string(body)), "}\n"), f.deleted+len(f.rows)+1
		reply.RowCount = int64(len(rows))
		reply.Offsets = map[string]wire.OffsetRange{"0": {First: uint64(first), Last: uint64(first + len(rows) - 1)}}
		f.rows, f.replies[key] = append(f.rows, rows...), reply
	}
	if f.interrupt != nil && len(f.rows) > partRows {
		f.interrupt()
		return nil, context.Canceled
	}
	err := json.NewEncoder(w).Encode(reply)
	return w.Result(), err
}

func (f *fakeTable) query(w http.ResponseWriter, sql string) {
	var rows [][]any
	switch {
	case strings.Contains(sql, "system.tables"):
		rows = [][]any{{1, 1, f.user, "shared"}}
	case strings.Contains(sql, "system.columns"):
		rows = [][]any{{generated, "BIGINT", 1, "snowflake_id()"}}
		for _, c := range f.columns {
			name, typ, _ := strings.Cut(c, " ")
			rows = append(rows, []any{name, typ, "", ""})
		}
	case f.writeOnly || f.policy && strings.Contains(sql, "SHOW STATS"):
		http.Error(w, `{"error":{"code":"forbidden","message":"not allowed"}}`, http.StatusForbidden)
		return
	case len(f.rows) > 0:
		rows = [][]any{{0, f.deleted + 1, f.deleted + len(f.rows), 0}}
	}
	if err := json.NewEncoder(w).Encode(map[string]any{"results": []any{map[string]any{"rows": rows, "position": log.Position{}.String()}}}); err != nil {
		f.t.Error(err)
	}
}

func (f *fakeTable) truncate() { f.deleted, f.rows = f.deleted+len(f.rows), nil }

// load loads a text as the named file. It checks a part of what is said and the rows in the table.
func (f *fakeTable) load(ctx context.Context, file, text string, o Options, said string, rows int) {
	f.t.Helper()
	path := filepath.Join(f.dir, file)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		f.t.Fatal(err)
	}
	var out strings.Builder
	l := &Loader{Options: o, StateDir: filepath.Join(f.dir, "state"), Out: &out, Now: time.Now}
	l.URL, l.HTTP = "http://kalam.invalid", &http.Client{Transport: f}
	err := l.File(ctx, path)
	got := fmt.Sprintf("%serror: %v", &out, err)
	if !strings.Contains(got, said) || err != nil && (said == "" || !strings.Contains(err.Error(), said)) || rows >= 0 && len(f.rows) != rows {
		f.t.Errorf("%s: %d rows, want %d and %q in\n%s", file, len(f.rows), rows, said, got)
	}
}

func with(option, value string) Options { return Options{Query: url.Values{option: {value}}} }

func numbered(n int, suffix string) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, "x,%d%s\n", i, suffix)
	}
	return text.String()
}

func TestSectionsOfAFileAreLoadedWhole(t *testing.T) {
	t.Parallel()
	book := excelize.NewFile()
	defer book.Close()
	book.NewSheet("Feb")
	book.SetSheetCol("Sheet1", "A1", &[]any{"k", 1, 2, 3})
	book.SetSheetCol("Feb", "A1", &[]any{"k", 1, 2, 9})
	saved, err := book.WriteToBuffer()
	if err != nil {
		t.Fatal(err)
	}
	f := newFakeTable(t, "k BIGINT")
	f.load(t.Context(), "a.xlsx", saved.String(), Options{}, "", 3)
	f.load(t.Context(), "a.xlsx", saved.String(), Options{Sheet: "Feb"}, "", 6)
	f.load(t.Context(), "a.xlsx", saved.String(), Options{Sheet: "sheet1"}, "3 of them were there", 6)
	const document = `{"a":[{"k":1},{"k":2}],"b":[{"k":1},{"k":2}]}`
	f.load(t.Context(), "a.json", document, with("rows", "a"), "", 8)
	f.load(t.Context(), "a.json", document, with("rows", "b"), "", 10)
	f.load(t.Context(), "a.json", document, with("rows", "b"), "2 of them were there", 10)
}

func TestInterruptedLoadOfAChangedFile(t *testing.T) {
	t.Parallel()
	rows := numbered(6000, "")
	interrupted := func() *fakeTable {
		f := newFakeTable(t, "a TEXT", "n BIGINT")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		f.interrupt = cancel
		f.load(ctx, "a.csv", "a,n\n"+rows, Options{}, "interrupted", -1)
		f.interrupt = nil
		return f
	}
	for _, added := range []int{0, 1, 200} {
		f := interrupted()
		for range 2 {
			f.load(t.Context(), "a.csv", "a,n\n"+strings.Repeat("y,-1\n", added)+rows, Options{}, "were there", 6000+added)
		}
	}
	f, changed := interrupted(), "a,n\n"+strings.ReplaceAll(rows, "500\n", "500\ny,-1\n")
	f.load(t.Context(), "a.csv", changed, Options{}, "an interrupted run may have written rows", len(f.rows))
	f.truncate()
	f.load(t.Context(), "a.csv", changed, Options{}, "", 6006)
}

func TestOptionsThatWouldChangeWrittenRows(t *testing.T) {
	t.Parallel()
	const refusal = "an earlier run wrote this row"
	for _, c := range []struct {
		column, value string
		first, second Options
		said          string
	}{
		{"v DOUBLE", "1.250", Options{}, with("decimal", "comma"), refusal},
		{"v DOUBLE", "1.250", Options{}, with("decimal", "point"), "were there"},
		{"v TEXT", "1,250", Options{}, with("decimal", "comma"), refusal},
		{"v DATE", "1/2/2024", with("dates", "mdy"), with("dates", "dmy"), refusal},
		{"v DATE", "2024-01-02", with("dates", "mdy"), with("dates", "dmy"), "were there"},
		{"v TEXT", "1/2/2024", Options{}, with("dates", "dmy"), refusal},
		{"v TEXT", "NA", Options{}, with("null", "NA"), refusal},
		{"v TEXT", "x", Options{}, with("null", "NA"), "were there"},
		{"w TEXT", "x", with("ignore_unknown", "true"), Options{}, refusal},
		{"v TEXT", "x", Options{}, Options{Mode: "upsert"}, "--mode upsert cannot replace"},
	} {
		f, text := newFakeTable(t, "n BIGINT", c.column), "n;v\n1;"+c.value+"\n"
		f.load(t.Context(), "a.csv", text, c.first, "", 1)
		f.columns[1] = "v" + c.column[1:]
		f.load(t.Context(), "a.csv", text, c.second, c.said, 1)
		f.truncate()
		f.load(t.Context(), "a.csv", text, c.second, "", 1)
	}
	f, text := newFakeTable(t, "a TEXT", "n BIGINT"), "a,n\n"+numbered(partRows, "")+"x,bad\n"
	f.load(t.Context(), "a.csv", text, Options{}, "a bad value", partRows)
	f.load(t.Context(), "a.csv", text, with("null", "bad"), "were there", partRows+1)
}

func TestLoadAgainOfRowsThatTheUserCannotSee(t *testing.T) {
	t.Parallel()
	f, text := newFakeTable(t, "a TEXT", "n BIGINT"), "a,n\n"+numbered(3, "")
	f.policy = true
	f.load(t.Context(), "a.csv", text, Options{}, "", 3)
	f.load(t.Context(), "a.csv", text, Options{}, "3 of them were there", 3)
	f.truncate()
	for _, f.writeOnly = range []bool{false, true} {
		f.load(t.Context(), "a.csv", text, Options{}, "deleted or hidden\nhint: --again", 0)
	}
	f.load(t.Context(), "a.csv", text, Options{Again: true}, "", 3)
	f.load(t.Context(), "a.csv", text+"y,1\n", Options{}, "cannot see them in the table: 3 rows", 4)
}

func TestRewrittenFileIsNotLoadedTwiceSilently(t *testing.T) {
	t.Parallel()
	mended := "a,n\n" + numbered(partRows+1, ".5")
	unfinished := func() *fakeTable {
		f := newFakeTable(t, "a TEXT", "n DOUBLE")
		f.load(t.Context(), "a.csv", "a,n\n"+numbered(partRows, ".50")+"x,bad\n", Options{}, "a bad value", partRows)
		return f
	}
	f := unfinished()
	f.load(t.Context(), "a.csv", mended, Options{}, "an unfinished load from this path wrote 1,000 rows", partRows)
	f.truncate()
	f.load(t.Context(), "a.csv", mended, Options{}, "", partRows+1)
	partly := "a,n\n" + numbered(partRows, ".50") + "x,1\n"
	unfinished().load(t.Context(), "a.csv", strings.Replace(partly, ".50", ".5", 200), Options{}, "has changed 200, which would be stored twice", partRows)
	unfinished().load(t.Context(), "a.csv", strings.Replace(partly, "x,7.50\n", "", 1), Options{}, "no longer in the file: 1 row", partRows+1)
	const refusal = "that this file seems to have in another form"
	unfinished().load(t.Context(), "b.csv", mended, Options{}, refusal, partRows)
	lines := strings.SplitAfter(numbered(partRows+1, ".50"), "\n")
	slices.Reverse(lines)
	unfinished().load(t.Context(), "b.csv", "a,n\n"+strings.Join(lines, ""), Options{}, refusal, partRows)
	unfinished().load(t.Context(), "b.csv", "a,n\ny,1\n", Options{}, "keeps 1,000 rows of an unfinished load", partRows+1)

	f = newFakeTable(t, "a TEXT", "n DOUBLE", "w TEXT")
	f.load(t.Context(), "a.csv", "a,n\nx,1.50\ny,2.00\n", Options{}, "", 2)
	for _, text := range []string{"a,n\nx,1.5\ny,2\n", "n,a\n1.50,x\n2.00,y\n3,z\n", "a,n,w\nx,1.50,p\ny,2.00,q\n"} {
		f.load(t.Context(), "a.csv", text, Options{}, refusal, 2)
	}
	f.load(t.Context(), "a.csv", "a,n\nx,2\ny,1.5\n", Options{}, "keeps 2 rows of an earlier file at this path", 4)
	f.load(t.Context(), "a.json", `{"a":"x","n":7} {"a":"y","n":8}`, Options{}, "", 6)
	f.load(t.Context(), "a.json", `{"n":7,"a":"x"} {"n":8,"a":"y"} {"a":"z"}`, Options{}, refusal, 6)
}

func TestLoadAgainAsAnotherUser(t *testing.T) {
	t.Parallel()
	f, text := newFakeTable(t, "a TEXT", "n BIGINT"), "a,n\n"+numbered(3, "")
	f.load(t.Context(), "a.csv", text, Options{}, "", 3)
	f.user = "root"
	f.load(t.Context(), "a.csv", text, Options{}, "3 of them were there", 3)

	text = "a,n\n" + numbered(6000, "0")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f.interrupt = cancel
	f.load(ctx, "b.csv", text, Options{}, "interrupted", -1)
	f.interrupt, f.user = nil, "bob"
	f.load(t.Context(), "b.csv", text, Options{}, "an interrupted run of another user", len(f.rows))
}

func TestOtherReadingOfALoadedFile(t *testing.T) {
	t.Parallel()
	const refusal = "that these options read differently"
	polish := Options{Encoding: "windows-1250"}
	for _, c := range []struct {
		text  string
		other Options
	}{
		{"a,n\nGda\xf1sk,1\nWroc\xb3aw,2\nOpole,3\n", polish},
		{"a,n\nGda\xf1sk,1\nRadom,2\nOpole,3\n", polish},
		{"a,n\n'x',1\n'y',2\n'z',3\n", with("quote", "single")},
		{"a,n\n\"x\",1\n\"y\",2\nz,3\n", with("quote", "none")},
	} {
		f := newFakeTable(t, "a TEXT", "n BIGINT")
		f.load(t.Context(), "a.csv", c.text, Options{}, "", 3)
		f.load(t.Context(), "a.csv", c.text, Options{Encoding: "windows-1252"}, "3 of them were there", 3)
		f.load(t.Context(), "a.csv", c.text, c.other, refusal, 3)
		f.load(t.Context(), "b.csv", c.text, c.other, refusal, 3)
		if !strings.Contains(c.text, "'") { // without a row in common, a longer file counts as another one
			f.load(t.Context(), "a.csv", c.text+"new,4\n", c.other, refusal, 3)
		}
		f.truncate()
		f.load(t.Context(), "a.csv", c.text, c.other, "", 3)
		f.load(t.Context(), "a.csv", c.text, c.other, "3 of them were there", 3)
	}
	f := newFakeTable(t, "a TEXT", "n BIGINT")
	f.load(t.Context(), "a.csv", "a,n\nx,1\n", Options{}, "", 1)
	f.load(t.Context(), "b.csv", "a,n\nx,1\ny,2\n", Options{}, "the only row of an earlier file", 3)
}

func TestConvertedFileIsNotLoadedTwice(t *testing.T) {
	t.Parallel()
	const refusal = "read this file in another encoding, and wrote 2 rows with other characters"
	for _, plain := range []int{0, 1, 100} {
		rest := numbered(plain, "")
		f, converted := newFakeTable(t, "a TEXT", "n BIGINT"), "a,n\n"+rest+"Wrocław,1\nGdańsk,2\n"
		f.load(t.Context(), "a.csv", "a,n\n"+rest+"Wroc\xb3aw,1\nGda\xf1sk,2\n", Options{}, "", plain+2)
		for _, text := range []string{converted, "\uFEFF" + converted, converted + "new,3\n"} {
			f.load(t.Context(), "a.csv", text, Options{}, refusal, plain+2)
			f.load(t.Context(), "b.csv", text, Options{}, refusal, plain+2)
		}
		f.truncate()
		f.load(t.Context(), "a.csv", converted, Options{}, "", plain+2)
		f.load(t.Context(), "a.csv", converted, Options{}, "were there", plain+2)
	}
	for name, text := range map[string]string{
		"a.csv":  "a,n\n\"M\xfcller\nKiel\",1\n\"x\ny\",2\nz,3\n",
		"a.json": "[{\n\"a\":\"M\xfcller\"\n},{\n\"n\":2\n},{\"n\":3}]",
	} {
		f := newFakeTable(t, "a TEXT", "n BIGINT")
		f.load(t.Context(), name, text, Options{}, "", 3)
		text = strings.ReplaceAll(text, "\xfc", "ü")
		for _, same := range []string{text, "\uFEFF" + text, strings.ReplaceAll(text, "\n", "\r\n"), strings.ReplaceAll(text, "\n", "\r")} {
			f.load(t.Context(), name, same, Options{}, "3 of them were there", 3)
			f.load(t.Context(), "copy-"+name, same, Options{}, "3 of them were there", 3)
		}
	}
	f := newFakeTable(t, "a TEXT", "n BIGINT")
	f.load(t.Context(), "a.csv", "a,n\n東京,1\n大阪,2\n", Options{}, "", 2)
	f.load(t.Context(), "a.csv", "a,n\n京都,1\n札幌,2\n", Options{}, "loaded whole", 4)
	f.load(t.Context(), "a.csv", "a,n\nK\xf6ln,1\nKiel,2\n", Options{}, "loaded whole", 6)
}
