package shell

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/typist"
)

// childURL is set in a test binary that is to be a shell.
const childURL = "KALAM_SHELL_TEST_URL"

// childTerm is the type of terminal that such a shell assumes, in place of a dumb one.
const childTerm = "KALAM_SHELL_TEST_TERM"

func TestMain(m *testing.M) {
	if os.Getenv(childURL) == "" {
		os.Exit(m.Run())
	}
	if name := os.Getenv(childTerm); name != "" {
		os.Setenv("TERM", name)
	}
	o := Options{Connect: at(os.Getenv(childURL)), Format: Table, Out: os.Stdout, Err: os.Stderr}
	if err := Run(context.Background(), o); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

// at connects to the server at an address, or to one that a command names.
func at(first string) func(string) (*Server, error) {
	return func(address string) (*Server, error) {
		if address == "" {
			address = first
		}
		return &Server{URL: address, HTTP: http.DefaultClient}, nil
	}
}

// server is one that answers some texts, and remembers what it was asked.
type server struct {
	url     string
	asked   chan wire.SQLRequest // without the shell's own queries
	ended   chan struct{}        // gets a value when a request was cancelled
	results map[string]string    // by the text, or a part of it
}

// serve starts a server. A text that it does not know gives one row with one column, and one with
// the word forever lasts until it is cancelled.
func serve(t *testing.T, results map[string]string) *server {
	t.Helper()
	s := &server{asked: make(chan wire.SQLRequest, 100), ended: make(chan struct{}, 100), results: results}
	h := httptest.NewServer(http.HandlerFunc(s.answer))
	t.Cleanup(h.Close)
	s.url = h.URL
	return s
}

func (s *server) answer(w http.ResponseWriter, r *http.Request) {
	var q wire.SQLRequest
	if err := json.NewDecoder(r.Body).Decode(&q); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if !strings.Contains(q.SQL, "information_schema") {
		s.asked <- q
	}
	if strings.Contains(q.SQL, "forever") {
		<-r.Context().Done()
		s.ended <- struct{}{}
		return
	}
	if strings.Contains(q.SQL, "current_user") {
		_, _ = io.WriteString(w, who) // a shell that has gone needs none
		return
	}
	reply := `{"results":[{"columns":[{"name":"one","type":"INTEGER"}],"rows":[[1]],"row_count":1,"position":"1:7"}]}`
	for part, result := range s.results {
		if strings.Contains(q.SQL, part) {
			reply = result
		}
	}
	_, _ = io.WriteString(w, reply) // a shell that has gone needs none
}

// who is the answer to the question where a shell is.
const who = `{"results":[{"columns":[{"name":"u","type":"TEXT"},{"name":"n","type":"BIGINT"}],"rows":[["ann",1]],"row_count":1}]}`

// names is the answer to the query for completion.
const names = `{"results":[{"columns":[{"name":"s","type":"TEXT"},{"name":"t","type":"TEXT"},{"name":"c","type":"TEXT"}],
"rows":[["default","messages","id"],["default","messages","body"],["app","orders","total"],["default","Archive 1","id"]],"row_count":4}]}`

// shell starts one whose history is in a folder.
func shell(t *testing.T, url, state string) *typist.Terminal {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), childURL+"="+url)
	term := typist.Start(t, cmd, state)
	term.Sees("as ann, schema default", "kalam=> ")
	return term
}

// answers waits for the result of a statement and the prompt behind it. Keys that come earlier are
// not the editor's.
func answers(term *typist.Terminal) {
	term.Sees("(1 row, ", "kalam=> ")
}

// patienceOfTests is for busy machines.
const patienceOfTests = 30 * time.Second

// gets waits for the next text that the server is asked.
func (s *server) gets(t *testing.T, want string) {
	t.Helper()
	select {
	case q := <-s.asked:
		if q.SQL != want {
			t.Errorf("the server was asked %q, want %q", q.SQL, want)
		}
	case <-time.After(patienceOfTests):
		t.Fatalf("the server was not asked %q", want)
	}
}

func TestTyping(t *testing.T) {
	t.Parallel()
	s := serve(t, nil)
	term := shell(t, s.url, t.TempDir())
	term.Types("SELECT 'a;\r")
	term.Sees("kalam'> ")
	term.Types("b',\r2;\r")
	s.gets(t, "SELECT 'a;\nb',\n2;")
	term.Sees("│   1 │")
	answers(term)
	term.Types("SELECT oops\x03")
	term.Sees("^C")
	term.Sees("kalam=> ")
	term.Types("SELECT 3 \\gx\r")
	s.gets(t, "SELECT 3 ")
	term.Sees("one | 1")
	answers(term)
	term.Types("\x04")
	term.Leaves()
}

func TestCompletionByTab(t *testing.T) {
	t.Parallel()
	s := serve(t, map[string]string{"information_schema.columns": names})
	term := shell(t, s.url, t.TempDir())
	term.Types("SELECT m.bo\t FROM mess\t m;\r")
	s.gets(t, "SELECT m.bo FROM messages m;")
	answers(term)
	term.Types("sel\t count(*) from app.or\t;\r")
	s.gets(t, "select count(*) from app.orders;")
	answers(term)
	term.Types("select * from arc\t;\r")
	s.gets(t, `select * from "Archive 1";`)
	answers(term)
	term.Types("select * from \"Archive \t;\r")
	s.gets(t, `select * from "Archive 1";`)
}

func TestCancel(t *testing.T) {
	t.Parallel()
	s := serve(t, nil)
	term := shell(t, s.url, t.TempDir())
	term.Types("SELECT forever;\r")
	s.gets(t, "SELECT forever;")
	term.Types("\x03")
	select {
	case <-s.ended:
	case <-time.After(patienceOfTests):
		t.Fatal("the request goes on")
	}
	term.Sees("cancelled")
	term.Sees("kalam=> ")
	term.Types("SELECT 2;\r")
	s.gets(t, "SELECT 2;")
}

func TestHistory(t *testing.T) {
	t.Parallel()
	s, state := serve(t, nil), t.TempDir()
	term := shell(t, s.url, state)
	term.Types("SELECT 1,\r2;\r")
	s.gets(t, "SELECT 1,\n2;")
	answers(term)
	term.Types("ALTER USER ann PASSWORD 'hidden';\r")
	s.gets(t, "ALTER USER ann PASSWORD 'hidden';")
	answers(term)
	term.Types("\\q\r")
	term.Leaves()

	term = shell(t, s.url, state)
	term.Types("\x1b[A") // \q
	term.Sees(`\q`)
	term.Types("\x1b[A")
	term.Sees("2;")
	term.Types("\r")
	s.gets(t, "SELECT 1,\n2;")

	file := filepath.Join(state, "kalam", "history")
	about, err := os.Stat(file)
	if err != nil {
		t.Fatal(err)
	}
	if about.Mode().Perm() != 0o600 {
		t.Errorf("others may read the history: %v", about.Mode())
	}
	raw, err := os.ReadFile(file)
	if err != nil || bytes.Contains(raw, []byte("hidden")) {
		t.Errorf("the history has a password (%v): %s", err, raw)
	}
}

// TestValuesDoNotSteer shows a value that would change the title of the terminal's window.
func TestValuesDoNotSteer(t *testing.T) {
	t.Parallel()
	const evil = `{"results":[{"columns":[{"name":"v","type":"TEXT"}],"rows":[["a\u001b]0;b\u0007\u009b31m"]],"row_count":1}]}`
	s := serve(t, map[string]string{"evil": evil})
	term := shell(t, s.url, t.TempDir())
	for _, format := range Formats {
		term.Types("\\format " + format + "\r")
		term.Sees("the format is " + format)
		term.Types("SELECT evil;\r")
		s.gets(t, "SELECT evil;")
		term.Sees("]0;b")
		term.Sees("kalam=> ")
	}
	if said := term.Said(); strings.Contains(said, "\x1b]0;") || strings.Contains(said, "\u009b") {
		t.Errorf("the terminal was told to obey a value: %q", said)
	}
}

func TestNoServer(t *testing.T) {
	t.Parallel()
	gone := httptest.NewServer(http.NotFoundHandler())
	gone.Close()
	var out, faults bytes.Buffer
	o := Options{Connect: at(gone.URL), Format: Table, Out: &out, Err: &faults}
	if err := Script(t.Context(), o, []string{"SELECT 1"}); err == nil || errors.Is(err, ErrFailed) {
		t.Errorf("a server that is not there gives %v", err)
	}
}

// On a slow line the terminal's reports arrive among the keys, so the shell must not ask for any.
func TestKeysDoNotWaitForTheTerminal(t *testing.T) {
	t.Parallel()
	s := serve(t, nil)
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), childURL+"="+s.url, childTerm+"=xterm")
	term := typist.Start(t, cmd, t.TempDir())
	term.Sees("kalam=> ")
	const sql = "select 'abcdefghij';"
	for _, key := range sql + "\r" {
		term.Types(string(key))
	}
	term.Sees("1 row", "kalam=> ")
	if got := (<-s.asked).SQL; got != sql {
		t.Errorf("the server got %q", got)
	}
	if strings.Contains(term.Said(), "\x1b[6n") {
		t.Error("the shell asked for the cursor position")
	}
}

func TestCharactersArriveAsTyped(t *testing.T) {
	t.Parallel()
	s := serve(t, nil)
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), childURL+"="+s.url, childTerm+"=xterm")
	term := typist.Start(t, cmd, t.TempDir())
	const text = "caf\u00e9 Stra\u00dfe \u00a35 e\u0301 \u65e5\u672c \U0001F469\u200d\U0001F4BB"
	sql, long := "select '"+text+"';", "select '"+strings.Repeat("\u65e5", 700)+"';"
	var bytewise []string
	for i := range len(sql) {
		bytewise = append(bytewise, sql[i:i+1])
	}
	for _, c := range []struct {
		writes []string
		want   string
	}{
		{[]string{sql}, sql},
		{bytewise, sql},
		{[]string{"\x1b[200~" + sql + "\x1b[201~"}, sql},
		{[]string{long}, long},
		{[]string{"\x1b[200~" + long + "\x1b[201~"}, long},
		{[]string{"select '';", "\x02\x02", text}, sql}, // in the middle of a line
	} {
		term.Sees("kalam=> ")
		for _, keys := range append(c.writes, "\r") {
			term.Types(keys)
		}
		term.Sees("1 row")
		if got := (<-s.asked).SQL; got != c.want {
			t.Errorf("typed %.60q, and the server got %.200q", strings.Join(c.writes, ""), got)
		}
	}
}
