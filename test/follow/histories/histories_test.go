package main

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

func TestMain(m *testing.M) {
	defer fixture.RemoveBinary()
	m.Run()
}

func TestHistoryIsFollowed(t *testing.T) {
	suite.Needs(t, "PostgreSQL")
	o := options{
		kalam: fixture.Binary(t), postgres: filepath.Dir(pgtest.Program(t, "initdb")), migrations: "testdata",
		every: 1, seed: 1, timeout: time.Minute, patience: time.Minute,
	}
	var out strings.Builder
	r := newReport(&out)
	err := run(t.Context(), o, r)
	r.summarize()
	t.Log(out.String())
	if err != nil {
		t.Fatal(err)
	}
	if !r.passed() || r.migrations != 3 || r.tables != 4 || r.rows < 30 {
		t.Error("the history was not followed with data")
	}
	if want := "removed for 1 migrations, 0 tables empty"; !strings.Contains(out.String(), want) {
		t.Errorf("the report lacks %q", want)
	}
}

func TestComparisonFindsDifferences(t *testing.T) {
	source := &table{Name: "t", Columns: []column{
		{Name: "n", Base: "numeric", Modifier: -1}, {Name: "s", Base: "text"}, {Name: "g", Generated: true},
	}}
	want := result{rows: []row{{"n": "10", "s": "1.0", "g": "1"}, {"n": "0.5"}}}
	both := []string{"s", "n"}
	for name, c := range map[string]struct {
		got   result
		equal bool
	}{
		"trailing zeros": {result{columns: both, rows: []row{{"n": "0.500"}, {"n": "10.000", "s": "1.0"}}}, true},
		"another number": {result{columns: both, rows: []row{{"n": "0.5"}, {"n": "1", "s": "1.0"}}}, false},
		"another text":   {result{columns: both, rows: []row{{"n": "0.5"}, {"n": "10", "s": "1"}}}, false},
		"empty for NULL": {result{columns: both, rows: []row{{"n": "0.5", "s": ""}, want.rows[0]}}, false},
		"repeated row":   {result{columns: both, rows: []row{want.rows[0], want.rows[1], want.rows[1]}}, false},
		"missing row":    {result{columns: both, rows: want.rows[:1]}, false},
		"missing column": {result{columns: []string{"n"}, rows: want.rows}, false},
		"extra column":   {result{columns: []string{"n", "s", "x"}, rows: want.rows}, false},
	} {
		found := comparison{differences: map[string]string{}}
		found.add(source, want, c.got)
		if equal := len(found.differences) == 0; equal != c.equal {
			t.Errorf("%s: got the differences %v", name, found.differences)
		}
	}
}
