package shell

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
)

const refused = `{"results":[],"error":{"code":"unknown_column","message":"column \"foo\" does not exist",
"sqlstate":"42703","statement":2,"position":10}}`

// script runs texts on a server and returns what it prints.
func script(t *testing.T, s *server, format string, texts ...string) (out, faults string, err error) {
	t.Helper()
	var o, f bytes.Buffer
	err = Script(t.Context(), Options{Connect: at(s.url), Format: format, Key: "k", Out: &o, Err: &f}, texts)
	return o.String(), f.String(), err
}

func TestScriptStopsAtTheFirstError(t *testing.T) {
	t.Parallel()
	s := serve(t, map[string]string{"foo": refused})
	out, faults, err := script(t, s, Table, "SELECT 1 AS one", "SELECT 2;\n -- ä\nSELECT 'ü',\n\tfoo", "SELECT 3")
	if !errors.Is(err, ErrFailed) {
		t.Errorf("the script ends with %v", err)
	}
	if !strings.Contains(out, "│ one │") || !strings.Contains(out, "(1 row, position 1:7)\n") {
		t.Errorf("the result is %s", out)
	}
	want := "error: column \"foo\" does not exist [unknown_column, SQLSTATE 42703]\nat:    statement 2, character 10\n" +
		"line 3: SELECT 'ü',\n                 ^\n"
	if faults != want {
		t.Errorf("the error is\n%swant\n%s", faults, want)
	}
	if len(s.asked) != 2 {
		t.Errorf("%d texts were sent, want 2", len(s.asked))
	}
}

func TestScriptWithAByteOrderMark(t *testing.T) {
	t.Parallel()
	s := serve(t, nil)
	if _, _, err := script(t, s, Table, "\uFEFFSELECT '\uFEFF'"); err != nil {
		t.Fatal(err)
	}
	s.gets(t, "SELECT '\uFEFF'")
}

// TestScriptCommands has backslash commands between statements, and text that only looks like one.
func TestScriptCommands(t *testing.T) {
	t.Parallel()
	s, dir := serve(t, nil), t.TempDir()
	inner, to := filepath.Join(dir, "inner.sql"), filepath.Join(dir, "out.txt")
	if err := os.WriteFile(inner, []byte("SELECT 'inner';\n\\x on\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	out, faults, err := script(t, s, Table, "SELECT '\n\\q\n';\n\\i "+inner+"\nSELECT 4;\n\\o "+to+"\nSELECT 5;\n\\q\nSELECT 6;", "SELECT 7")
	if err != nil || faults != "" {
		t.Fatalf("%v %s", err, faults)
	}
	for _, want := range []string{"SELECT '\n\\q\n';\n", "SELECT 'inner';\n", "SELECT 4;\n", "SELECT 5;\n"} {
		s.gets(t, want)
	}
	if len(s.asked) != 0 {
		t.Errorf("%q ran after \\q", (<-s.asked).SQL)
	}
	if !strings.HasSuffix(out, "one | 1\n(1 row, position 1:7)\n") {
		t.Errorf("the output is %s", out)
	}
	if raw, err := os.ReadFile(to); err != nil || !strings.Contains(string(raw), "one | 1") {
		t.Errorf("the file has %s (%v)", raw, err)
	}
	if _, _, err := script(t, s, Table, `\none`); err == nil || !strings.Contains(err.Error(), `\none`) {
		t.Errorf("a command that is not there gives %v", err)
	}
}

func TestFilesThatRunThemselves(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "round.sql")
	if err := os.WriteFile(file, []byte("\\i "+file+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := script(t, serve(t, nil), Table, "\\i "+file); err == nil {
		t.Error("it has an end")
	}
}

// TestStreamsThatFail has an error as the last line of a result in NDJSON, and a row that looks
// like one.
func TestStreamsThatFail(t *testing.T) {
	t.Parallel()
	const row, fault = "{\"error\":1}\n", `{"error":{"code":"timeout","message":"too late","sqlstate":"57014"}}` + "\n"
	s := serve(t, map[string]string{"breaks": row + fault, "holds": row})
	out, faults, err := script(t, s, NDJSON, "SELECT breaks")
	if !errors.Is(err, ErrFailed) || out != row+fault || !strings.Contains(faults, "too late") {
		t.Errorf("%v %s %s", err, out, faults)
	}
	if out, faults, err := script(t, s, NDJSON, "SELECT holds"); err != nil || out != row || faults != "" {
		t.Errorf("%v %s %s", err, out, faults)
	}
}

func TestMark(t *testing.T) {
	t.Parallel()
	long := "SELECT '" + strings.Repeat("x", 500) + "', foo, '" + strings.Repeat("y", 500) + "'"
	for _, c := range []struct {
		sql                 string
		statement, position int
		want                string
	}{
		{"SELECT foo", 1, 8, "line 1: SELECT foo\n               ^\n"},
		{"-- c\r\nSELECT 1;\r\n SELECT 世, foo", 2, 11, "line 3:  SELECT 世, foo\n                    ^\n"},
		{"SELECT", 1, 7, "line 1: SELECT\n              ^\n"},
		{"SELECT 1", 2, 1, ""},
		{"SELECT 1", 1, 99, ""},
		{"SELECT 1", 0, 0, ""},
	} {
		if got := mark(&wire.Error{Statement: c.statement, Position: c.position}, c.sql); got != c.want {
			t.Errorf("%q: got\n%swant\n%s", c.sql, got, c.want)
		}
	}
	got := mark(&wire.Error{Statement: 1, Position: strings.Index(long, "foo") + 1}, long)
	line, below, _ := strings.Cut(got, "\n")
	if place := []rune(line)[strings.Index(below, "^"):]; len(line) > 200 || !strings.HasPrefix(string(place), "foo") {
		t.Errorf("the mark in a long line is\n%s", got)
	}
}

func TestScriptThatIsNotUTF8(t *testing.T) {
	t.Parallel()
	s, file := serve(t, nil), filepath.Join(t.TempDir(), "inner.sql")
	for text, want := range map[string]string{
		"SELECT 1;\nSELECT 'caf\xe9'": "line 2 of the SQL text is not valid UTF-8",
		"\xff\xfeS\x00":               "UTF-16",
		"S\x00E\x00":                  "UTF-16",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, texts := range [][]string{{"SELECT 0", text}, {`\i ` + file}} {
			if _, _, err := script(t, s, Table, texts...); err == nil || !strings.Contains(err.Error(), want) || len(s.asked) > 0 {
				t.Errorf("%q: %v after %d requests, want %q", texts, err, len(s.asked), want)
			}
		}
	}
}
