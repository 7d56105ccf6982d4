package manual

import (
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call/errorclass"
)

const (
	errorsPage       = "docs/reference/errors.md"
	troubleshootPage = "docs/operate/troubleshoot.md"
)

var (
	codeConstant = regexp.MustCompile(`\bCode += "(\w+)"`)
	// codeTable matches a table whose first column is Code, and captures its rows.
	codeTable = regexp.MustCompile(`(?m)^\| Code \|.*\n\|-.*\n((?:\|.*\n)+)`)
	// codeLike matches a name in backquotes that has the form of most error codes.
	codeLike = regexp.MustCompile("`([a-z]+(?:_[a-z]+)+)`")
)

// TestErrorCodesAreListed checks that the reference lists each code once, with the HTTP status and
// SQLSTATE that the server sends.
func TestErrorCodesAreListed(t *testing.T) {
	t.Parallel()
	listed := map[string]int{}
	for _, row := range codeRows(t, errorsPage) {
		code, class := row[0], errorclass.Of(problem.Code(row[0]))
		listed[code]++
		if want := []string{code, strconv.Itoa(class.Status), class.SQLState}; !slices.Equal(row[:min(len(row), len(want))], want) {
			t.Errorf("%s has the row %q, which must begin with %q", errorsPage, row, want)
		}
	}
	for _, code := range errorCodes(t) {
		if listed[code] != 1 {
			t.Errorf("%s lists %s %d times, want once", errorsPage, code, listed[code])
		}
	}
}

// TestErrorCodesExist checks the codes that the pages about errors name in their tables and prose.
func TestErrorCodesExist(t *testing.T) {
	t.Parallel()
	codes, others := errorCodes(t), otherNames()
	for _, file := range []string{errorsPage, troubleshootPage} {
		var named []string
		for _, row := range codeRows(t, file) {
			if row[0] != "" { // an empty cell continues the previous code
				named = append(named, row[0])
			}
		}
		for _, m := range codeLike.FindAllStringSubmatch(read(t, file), -1) {
			if !metric.MatchString(m[1]) && !slices.Contains(others, m[1]) {
				named = append(named, m[1])
			}
		}
		for _, name := range slices.Compact(slices.Sorted(slices.Values(named))) {
			if !slices.Contains(codes, name) {
				t.Errorf("%s: %s is not an error code; correct it, or add it to otherNames", file, name)
			}
		}
	}
}

// otherNames returns the names that look like codes of the server but are not: a setting, the codes
// of the clients, and the fields of an error.
func otherNames() []string {
	names := []string{"lock_timeout", "http_status", "user_changed"}
	for _, typ := range []reflect.Type{reflect.TypeFor[wire.Error](), reflect.TypeFor[wire.Conflict]()} {
		for field := range typ.Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			names = append(names, name)
		}
	}
	return names
}

// errorCodes returns the codes that package problem declares.
func errorCodes(t *testing.T) []string {
	t.Helper()
	var codes []string
	for _, m := range codeConstant.FindAllStringSubmatch(read(t, "internal/problem/problem.go"), -1) {
		codes = append(codes, m[1])
	}
	if len(codes) == 0 {
		t.Fatal("found no codes in package problem")
	}
	return codes
}

// codeRows returns the cells, without enclosing backquotes, of a page's tables of codes.
func codeRows(t *testing.T, file string) [][]string {
	t.Helper()
	var rows [][]string
	for _, table := range codeTable.FindAllStringSubmatch(read(t, file), -1) {
		for line := range strings.Lines(table[1]) {
			cells := strings.Split(strings.Trim(line, "|\n"), "|")
			for i, cell := range cells {
				cells[i] = strings.Trim(cell, " `")
			}
			rows = append(rows, cells)
		}
	}
	if len(rows) == 0 {
		t.Fatalf("%s has no table of codes", file)
	}
	return rows
}
