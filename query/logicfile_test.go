package query

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
)

// logicFile is a file of testdata/logic. Its statements are run in order, in a schema named after
// the file, by Kalam and by a plain DuckDB.
//
//	# a comment
//	SELECT a,         a statement begins at the start of a line
//	  b FROM t        and goes on in lines that are indented
//	~ SELECT b FROM t what DuckDB gets instead of the statement above, nothing if it is empty
//	= 1 | x           Kalam's answer, where it must differ from DuckDB's: a line for each row, "=" alone for none
//	! invalid_value   both refuse the statement, Kalam with this code
//	!! unsupported    Kalam alone refuses it
//	@ann SELECT 1     run by an ordinary user; DuckDB has a schema for each user
type logicFile struct {
	name  string
	steps []*logicStep
}

type logicStep struct {
	place  string // file:line
	user   string
	sql    string
	duck   string
	code   problem.Code // expected refusal
	alone  bool         // DuckDB does not refuse
	differ bool         // want is given
	want   []string
}

func readLogicFile(t *testing.T, path string) *logicFile {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return parseLogicFile(t, path, string(text))
}

func parseLogicFile(t *testing.T, path, text string) *logicFile {
	t.Helper()
	f := &logicFile{name: strings.TrimSuffix(filepath.Base(path), ".sql")}
	for i, line := range strings.Split(text, "\n") {
		if err := f.add(fmt.Sprintf("%s:%d", path, i+1), strings.TrimRight(line, " ")); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range f.steps {
		if s.duck == "" {
			s.duck = tableOptions.ReplaceAllString(s.sql, "$1)")
		}
	}
	return f
}

// tableOptions is the end of a CREATE TABLE that only Kalam understands.
var tableOptions = regexp.MustCompile(`(?s)^(CREATE TABLE.*)\)\s*WITH\s*\([^()]*\)$`)

func (f *logicFile) add(place, line string) error {
	if line == "" || line[0] == '#' {
		return nil
	}
	if !strings.ContainsRune(" ~=!", rune(line[0])) {
		s := &logicStep{place: place, sql: line}
		if rest, ok := strings.CutPrefix(line, "@"); ok {
			s.user, s.sql, _ = strings.Cut(rest, " ")
		}
		f.steps = append(f.steps, s)
		return nil
	}
	if len(f.steps) == 0 {
		return fmt.Errorf("%s: no statement above", place)
	}
	s, rest := f.steps[len(f.steps)-1], strings.TrimSpace(strings.TrimLeft(line, "~=!"))
	switch line[0] {
	case ' ':
		s.sql += "\n" + strings.TrimSpace(line)
	case '~':
		if s.duck = rest; rest == "" {
			s.duck = noStatement
		}
	case '=':
		s.differ = true
		if rest != "" {
			s.want = append(s.want, rest)
		}
	default:
		s.code, s.alone = problem.Code(rest), strings.HasPrefix(line, "!!")
	}
	return nil
}

// noStatement stands for a statement that DuckDB does not get.
const noStatement = "-"

// isRead reports whether a statement only reads.
func isRead(sql string) bool {
	switch strings.ToLower(strings.Fields(strings.TrimLeft(sql, "("))[0]) {
	case "select", "from", "values", "table":
		return true
	case "with":
		return !writeWord.MatchString(outside(sql))
	}
	return false
}

var writeWord = regexp.MustCompile(`\b(INSERT|UPDATE|DELETE)\b`)

// isOrdered reports whether a query ends with an ORDER BY of its own, so that the order of its rows
// counts.
func isOrdered(sql string) bool { return strings.Contains(outside(sql), "ORDER BY") }

// outside returns what a statement has outside of parentheses.
func outside(sql string) string {
	depth, out := 0, strings.Builder{}
	for _, c := range sql {
		switch c {
		case '(':
			depth++
		case ')':
			depth--
		default:
			if depth == 0 {
				out.WriteRune(c)
			}
		}
	}
	return out.String()
}
