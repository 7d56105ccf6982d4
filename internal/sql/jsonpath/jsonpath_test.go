package jsonpath

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/meter"
)

// test/pgdialect/testdata/jsonpath.txt compares the results of paths with PostgreSQL.

func input(document string, steps int64) Input {
	return Input{
		Document: document, Variables: `{"x": 1}`, Budget: meter.NewBudget(meter.AllowanceOf(steps)),
		Matches: func(text, pattern, _ string) (bool, error) { return strings.Contains(text, pattern), nil },
	}
}

// A column stores the printed form, so that must be a path which prints alike. No path may panic.
func FuzzPath(f *testing.F) {
	for _, path := range []string{
		`$`, `strict $.a[*] ? (@ > $x && !(@ == 3) || exists(@.b))`, `-(1 + 2) * -$.a[last - 1, 0 to 1] % 2`, `(1).type()`,
		`$.**{1 to last}."k\n".keyvalue().value`, `($.s starts with "x") is unknown`, `$.s like_regex "x" flag "iq"`,
		`$.d.datetime() < $.d.datetime()`, `(1e3 / .5).floor().double()`, `$.*.size().abs()`, `1 - (2 - 3)`, `($ == 1).type()`,
	} {
		if _, err := Parse(path); err != nil {
			f.Fatal(path, err)
		}
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, text string) {
		path, err := Parse(text)
		if err != nil {
			return
		}
		again, err := Parse(path.String())
		if err != nil || again.String() != path.String() {
			t.Fatalf("%q is printed as %q, which does not parse to itself: %v", text, path, err)
		}
		if _, err := path.Query(input(`{"a": [1, 2.5, {"b": null}], "d": "2026-01-02", "s": "x"}`, 1<<20)); err != nil && problem.As(err) == nil {
			t.Fatalf("%q: %v", text, err)
		}
	})
}

func TestLimits(t *testing.T) {
	if _, err := Parse(strings.Repeat("(", maxTokens) + "$"); !problem.Is(err, problem.TooExpensive) {
		t.Errorf("a deep path: %v", err)
	}
	// Each filter multiplies the work by the length of the array. Silent does not hide that.
	path, err := Parse("$[*]" + strings.Repeat(" ? (exists($[*]", 8) + " ? (@ == 2)" + strings.Repeat("))", 8))
	if err != nil {
		t.Fatal(err)
	}
	in := input("["+strings.Repeat("1, ", 99)+"1]", 1<<20)
	in.Silent = true
	if _, err := path.Exists(in); !problem.Is(err, problem.TooExpensive) {
		t.Errorf("nested filters: %v", err)
	}
}
