package query

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// TestLogic runs the files of testdata/logic, whose form logicFile tells. Whatever part of the rows
// is flushed, Kalam must answer as a plain DuckDB does.
func TestLogic(t *testing.T) {
	paths, err := filepath.Glob("testdata/logic/*.sql")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no files: %v", err)
	}
	files := make([]*expectedFile, len(paths))
	db := newOracle(t)
	var mu sync.Mutex // of db
	for i, path := range paths {
		f := readLogicFile(t, path)
		files[i] = &expectedFile{logicFile: f, answers: sync.OnceValue(func() []answer {
			mu.Lock()
			defer mu.Unlock()
			return f.askDuckDB(db)
		})}
	}
	t.Run("modes", func(t *testing.T) {
		for _, m := range append(tempers(), temper{name: "remote", split: true}, temper{name: short}) {
			t.Run(m.name, func(t *testing.T) {
				switch m.name {
				case hot, short: // the only modes that run the queries without tables
				case "flushed":
					suite.Long(t)
				default:
					suite.Exhaustive(t)
				}
				t.Parallel()
				s := openStack(t)
				s.remote = m.name == "remote"
				s.shrink()
				s.reads.OnlyDuckDB = m.name != short
				if m.name == short {
					s.reads.SmallTable = 2000
				}
				r := &logicRig{stack: s, tempered: newTempered(s, m)}
				for _, f := range files {
					t.Run(f.name, func(t *testing.T) { r.file(t, f) })
				}
			})
		}
	})
}

// short is the mode that avoids DuckDB wherever it can. The other modes use only DuckDB.
const short = "short"

// expectedFile is a file with DuckDB's answers, which are worked out once for all modes.
type expectedFile struct {
	*logicFile
	answers func() []answer
}

// askDuckDB runs the file's statements in schemas of their own. A statement that no user is named
// for is run for all of them, as each user's schema holds what that user sees.
func (f *logicFile) askDuckDB(db *oracle) []answer {
	schemas := map[string]string{"": f.name}
	for _, s := range f.steps {
		if s.user != "" {
			schemas[s.user] = f.name + "_" + s.user
		}
	}
	out := make([]answer, len(f.steps))
	for i, s := range f.steps {
		for user, schema := range schemas {
			if s.duck == noStatement || s.user != user && s.user != "" {
				continue
			}
			a := answer{err: db.use(schema)}
			switch {
			case a.err != nil:
			case s.alone:
				a = db.try(s.duck)
			default:
				a = db.run(s.duck)
			}
			if user == s.user {
				out[i] = a
			}
		}
	}
	return out
}

// logicRig runs files in one engine.
type logicRig struct {
	*stack
	*tempered
}

func (r *logicRig) file(t *testing.T, f *expectedFile) {
	defer func(parent testing.TB) { r.TB = parent }(r.TB)
	r.TB = t
	r.exec("CREATE SCHEMA " + f.name + "; GRANT ALL ON SCHEMA " + f.name + " TO public")
	answers, tables := f.answers(), regexp.MustCompile("^$")
	names := []string{}
	for i, s := range f.steps {
		if m := createdName.FindStringSubmatch(s.sql); m != nil {
			names = append(names, regexp.QuoteMeta(m[1]))
			tables = regexp.MustCompile(`(?i)\b(` + strings.Join(names, "|") + `)\b`)
		}
		if isRead(s.sql) && r.name != hot && r.name != short && !tables.MatchString(s.sql) {
			continue // it reads no table
		}
		run := r.tempered.run
		if s.code != "" {
			run = r.ask // what is refused writes nothing
		}
		got := run(f.name, s.user, s.sql)
		if why := s.compare(got, answers[i]); why != "" {
			t.Errorf("%s:\n%s\n%s", s.place, s.sql, why)
		}
	}
}

var createdName = regexp.MustCompile(`(?i)^CREATE (?:TABLE|VIEW) (?:IF NOT EXISTS )?([\w.]+)`)

// compare tells what is wrong with Kalam's answer, "" if nothing is.
func (s *logicStep) compare(got, duck answer) string {
	switch {
	case s.code != "":
		return s.compareError(got, duck)
	case got.err != nil && duck.err != nil:
		return "both refuse it, Kalam as " + printError(got.err)
	case got.err != nil:
		return "refused: " + printError(got.err)
	case s.differ:
		want := slices.Clone(s.want)
		if !isOrdered(s.sql) {
			slices.Sort(want)
		}
		if s.duck != noStatement && duck.err == nil && slices.Equal(want, duck.rows) {
			return "DuckDB's answer is the same: it need not be written down"
		}
		return diff(got.rows, want)
	case s.duck == noStatement:
		return ""
	case duck.err != nil:
		return "DuckDB refuses it: " + duck.err.Error()
	case got.columns != duck.columns && duck.columns != "":
		return fmt.Sprintf("columns %s\nnot     %s", got.columns, duck.columns)
	case !slices.Equal(got.rows, duck.rows):
		return diff(got.rows, duck.rows)
	case got.count != duck.count:
		return fmt.Sprintf("%d rows, not %d", got.count, duck.count)
	}
	return ""
}

func (s *logicStep) compareError(got, duck answer) string {
	p := problem.As(got.err)
	switch {
	case got.err == nil:
		return fmt.Sprintf("not refused: %q", got.rows)
	case p == nil || p.Code != s.code:
		return "refused with another code: " + printError(got.err)
	case duck.err == nil && s.duck != noStatement && !s.alone:
		return fmt.Sprintf("DuckDB does not refuse it: %q", duck.rows)
	case duck.err != nil && s.alone:
		return "DuckDB refuses it too: " + duck.err.Error()
	}
	return ""
}

// diff shows the rows that only one side has, or, if there are none, both orders.
func diff(got, want []string) string {
	if slices.Equal(got, want) {
		return ""
	}
	var b strings.Builder
	left := slices.Clone(want)
	for _, row := range got {
		if i := slices.Index(left, row); i >= 0 {
			left = slices.Delete(left, i, i+1)
		} else {
			fmt.Fprintf(&b, "+ %s\n", row)
		}
	}
	for _, row := range left {
		fmt.Fprintf(&b, "- %s\n", row)
	}
	if b.Len() == 0 {
		return fmt.Sprintf("order %q\nnot   %q", got, want)
	}
	return "+ Kalam's rows, - expected ones\n" + b.String()
}
