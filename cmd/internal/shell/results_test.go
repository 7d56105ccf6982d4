package shell

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// reader is a writer that closes a channel when it is written to.
type reader struct {
	bytes.Buffer
	once  sync.Once
	begun chan struct{}
}

// Write implements io.Writer.
func (s *reader) Write(p []byte) (int, error) {
	s.once.Do(func() { close(s.begun) })
	return s.Buffer.Write(p)
}

// TestLongResults has a server that goes on with a result when the first rows are shown.
func TestLongResults(t *testing.T) {
	t.Parallel()
	const rows = 5*batch/2 + 1
	for _, format := range []string{Table, Vertical} {
		out := &reader{begun: make(chan struct{})}
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, `{"results":[{"columns":[],"rows":[],"row_count":1,"position":"1:6"},{"columns":[{"name":"n","type":"BIGINT"}],"rows":[[0]`)
			for i := 1; i < rows; i++ {
				fmt.Fprintf(w, ",[%d]", i)
				if i == 3*batch/2 {
					w.(http.Flusher).Flush()
					select {
					case <-out.begun:
					case <-r.Context().Done():
						return
					}
				}
			}
			fmt.Fprintf(w, `],"row_count":%d,"position":"1:7"},{"columns":[{"name":"m","type":"TEXT"}],"rows":[["x"]],"row_count":1,"position":"1:7"}],"took_ms":1}`, rows)
		}))
		defer server.Close()
		var faults bytes.Buffer
		if err := Script(t.Context(), Options{Connect: at(server.URL), Format: format, Out: out, Err: &faults}, []string{"SELECT 1"}); err != nil {
			t.Fatal(err, faults.String())
		}
		got := out.String()
		for want, times := range map[string]int{
			"(1 row, position 1:6)\n": 1, fmt.Sprintf("(%d rows, position 1:7)\n", rows): 1, "(1 row, position 1:7)\n": 1,
			"│ n ": 1, " 9999 │\n": 1, "│ 10000 │\n": 1, "│ 25000 │\n└───────┘\n": 1, "│ x │": 1,
		} {
			if format == Vertical {
				want = strings.NewReplacer("│ n ", "-[ row 25001 ]\n", " 9999 │", "n | 9999", "│ 10000 │", "-[ row 10001 ]\nn | 10000",
					"│ 25000 │\n└───────┘", "n | 25000", "│ x │", "m | x").Replace(want)
			}
			if n := strings.Count(got, want); n != times {
				t.Errorf("%s: %q comes %d times", format, want, n)
			}
		}
		if n := strings.Count(got, "\n"); n < rows {
			t.Errorf("%s: there are %d lines", format, n)
		}
	}
}

// TestRepliesThatAreNone gives the shell texts that no server of ours sends.
func TestRepliesThatAreNone(t *testing.T) {
	t.Parallel()
	for reply, want := range map[string]string{
		"":                                     "ended early",
		"[]":                                   "is this a Kalam server?",
		"hello":                                "is this a Kalam server?",
		`{"results":7}`:                        "is this a Kalam server?",
		`{"results":[{"columns":[],"rows":[[1`: "ended early",
	} {
		s := serve(t, map[string]string{"it": reply})
		if out, _, err := script(t, s, Table, "SELECT it"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q gives %v\n%s", reply, err, out)
		}
	}
}

func TestPrograms(t *testing.T) {
	t.Parallel()
	s := serve(t, map[string]string{"it": `{"results":[{"columns":[{"name":"v","type":"TEXT"}],"rows":[["abc"]],"row_count":1}]}`})
	out, faults, err := script(t, s, Table, "\\o |tr b x\nSELECT it;\n\\o\n\\! echo 1; echo 2\n\\o |true\nSELECT it;")
	if err != nil || faults != "" || !strings.Contains(out, "│ axc │") || strings.Contains(out, "abc") || !strings.HasSuffix(out, "1\n2\n") {
		t.Errorf("%v %s\n%s", err, faults, out)
	}
	for _, wrong := range []string{`\! exit 3`, "\\o |exit 3\n\\o", `\!`, `\s`} {
		if _, _, err := script(t, s, Table, wrong); err == nil {
			t.Errorf("%s has no error", wrong)
		}
	}
}

func TestTypedBefore(t *testing.T) {
	t.Parallel()
	s := serve(t, nil)
	term := shell(t, s.url, t.TempDir())
	term.Types("SELECT 42;\r")
	answers(term)
	term.Types("\\s\r")
	term.Sees("SELECT 42;\r\n\\s\r\n")
	term.Sees("kalam=> ")
	term.Types("\\! echo here; exit 3\r")
	term.Sees("here\r\n", "exit status 3", "kalam=> ")
}
