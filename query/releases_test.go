package query

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"kalamlog.dev/kalam/internal/problem"
)

// releases lists the commits whose SQL must keep working.
var releases = []string{"79425ec", "fbd8ecfa", "12b79af9", "c7a3bafb"}

// comparedFiles have a case in each line, and take their results from PostgreSQL.
var comparedFiles = []string{
	"test/pgdialect/testdata/statements.txt", "test/differential/testdata/cases.txt", "test/differential/testdata/dialect.txt",
	"test/differential/testdata/functions.txt", "test/differential/testdata/keys.txt", "test/differential/testdata/sequences.txt",
}

const exceptionsFile = "testdata/releases/exceptions.txt"

// TestReleases reads the SQL test files of each release from the git history. Every statement that
// succeeded must have the same result today, unless exceptionsFile lists it. Cases that today's files
// hold unchanged are left to the tests of those files, except as preparation for the others.
func TestReleases(t *testing.T) {
	t.Parallel()
	for _, commit := range releases {
		t.Run(commit, func(t *testing.T) {
			for name, text := range releasedFiles(t, commit) {
				today, err := os.ReadFile("../" + name)
				if err != nil && !errors.Is(err, os.ErrNotExist) {
					t.Fatal(err)
				}
				f := releasedFile{name: path.Base(name), text: text, today: string(today)}
				check := f.checkTranscript
				switch {
				case f.text == f.today:
					continue
				case slices.Contains(comparedFiles, name):
					check = f.checkLines
				case path.Ext(name) == ".sql":
					check = f.checkLogic
				}
				t.Run(f.name, check)
			}
		})
	}
}

var ownTestFile = regexp.MustCompile(`^query/testdata/(\w+\.txt|logic/\w+\.sql)$`)

// releasedFiles returns the test files of a commit by path.
func releasedFiles(t *testing.T, commit string) map[string]string {
	git := func(args ...string) ([]byte, error) {
		return exec.CommandContext(t.Context(), "git", append([]string{"-C", ".."}, args...)...).Output()
	}
	all, err := git("ls-tree", "-r", "--name-only", commit)
	if err != nil {
		t.Skipf("needs a clone with the commit %s: %v", commit, err)
	}
	names := slices.DeleteFunc(strings.Fields(string(all)), func(name string) bool {
		return !ownTestFile.MatchString(name) && !slices.Contains(comparedFiles, name)
	})
	archive, err := git(append([]string{"archive", commit}, names...)...)
	if err != nil || len(names) == 0 {
		t.Fatalf("read %d files: %v", len(names), err)
	}
	files := map[string]string{}
	for r := tar.NewReader(bytes.NewReader(archive)); len(files) < len(names); {
		h, err := r.Next()
		text, failed := io.ReadAll(r)
		if err := errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
		if h.Typeflag == tar.TypeReg {
			files[h.Name] = string(text)
		}
	}
	return files
}

// releasedFile is a test file as it was released, and as it is today.
type releasedFile struct{ name, text, today string }

// report fails the test for a statement whose result has changed, unless it has an exception.
func (f releasedFile) report(t *testing.T, sql, difference string) {
	t.Helper()
	exceptions, err := os.ReadFile(exceptionsFile)
	if err != nil {
		t.Fatal(err)
	}
	key := f.name + ": " + strings.Join(strings.Fields(sql), " ") + " ==> "
	for line := range strings.Lines(string(exceptions)) {
		if reason, ok := strings.CutPrefix(line, key); ok && strings.TrimSpace(reason) != "" {
			return
		}
	}
	t.Errorf("%s\nIf the released result was wrong, complete this line in query/%s:\n%s", difference, exceptionsFile, key)
}

// failure matches the error with which the output of a request ends.
var failure = regexp.MustCompile(`(?ms)^[a-z_]+: .*`)

// succeeded returns the part of a request's output that precedes its error.
func succeeded(output string) string {
	return strings.TrimSpace(failure.ReplaceAllString(strings.ReplaceAll(output, "parameters: ", "parameters "), ""))
}

func readTranscript(t *testing.T, text string) (cases []datadriven.TestData) {
	datadriven.RunTestFromString(t, text, func(_ *testing.T, d *datadriven.TestData) string {
		if !strings.HasPrefix(d.Input, "EXPLAIN ") || strings.Contains(d.Input, ";") { // plans may change
			cases = append(cases, *d)
		}
		return d.Expected
	})
	return cases
}

// upToLastChange returns released up to the last case that today lacks or has in another order. It
// ignores the cases whose key is empty.
func upToLastChange[T any](released, today []T, key func(T) string) []T {
	end := 0
	for i, c := range released {
		want := key(c)
		if want == "" {
			continue
		}
		at := slices.IndexFunc(today, func(o T) bool { return key(o) == want })
		if at < 0 {
			end = i + 1
		}
		today = today[at+1:]
	}
	return released[:end]
}

func (f releasedFile) checkTranscript(t *testing.T) {
	t.Parallel()
	request := func(d datadriven.TestData) string { return fmt.Sprint(d.CmdArgs, d.Input) }
	today := readTranscript(t, f.today)
	cases := upToLastChange(readTranscript(t, f.text), today, func(d datadriven.TestData) string {
		if result := succeeded(d.Expected); result != "" {
			return request(d) + result
		}
		return ""
	})
	if len(cases) == 0 {
		return
	}
	s := openStack(t)
	session := s.OpenSession()
	defer session.Close(t.Context())
	for _, d := range cases {
		want := succeeded(d.Expected)
		stillFails := func(o datadriven.TestData) bool { return request(o) == request(d) && succeeded(o.Expected) == "" }
		if d.Cmd == "sql" && want == "" && !slices.ContainsFunc(today, stillFails) {
			continue // it may have become valid, and would then change the results of later cases
		}
		if got := s.transcript(t, &d, session); !strings.HasPrefix(succeeded(got), want) {
			f.report(t, d.Input, diff(strings.Split(got, "\n"), strings.Split(d.Expected, "\n")))
		}
	}
}

func (f releasedFile) checkLogic(t *testing.T) {
	t.Parallel()
	released := parseLogicFile(t, f.name, f.text)
	released.steps = slices.DeleteFunc(released.steps, func(s *logicStep) bool { return s.code != "" })
	released.steps = upToLastChange(released.steps, parseLogicFile(t, f.name, f.today).steps, func(s *logicStep) string {
		return fmt.Sprint(s.user, s.sql, s.duck, s.code, s.differ, s.want)
	})
	if len(released.steps) == 0 {
		return
	}
	r := newTempered(openStack(t), temper{name: hot})
	r.exec("CREATE SCHEMA " + released.name + "; GRANT ALL ON SCHEMA " + released.name + " TO public")
	for i, want := range released.askDuckDB(newOracle(t)) {
		s := released.steps[i]
		if difference := s.compare(r.run(released.name, s.user, s.sql), want); difference != "" {
			f.report(t, s.sql, difference)
		}
	}
}

// uncompared matches the comments, lists of values, refusals and known differences in comparedFiles.
var uncompared = regexp.MustCompile(`^([#!?]|refused: |«\w+» [^«]* = |$)| -- [\w-]+$`)

// checkLines checks that today's file, which runs against PostgreSQL, still has the released cases.
func (f releasedFile) checkLines(t *testing.T) {
	today := strings.Split(f.today, "\n")
	for line := range strings.SplitSeq(f.text, "\n") {
		if !uncompared.MatchString(line) && !slices.Contains(today, line) {
			f.report(t, line, "today's file lacks a released case")
		}
	}
}

func TestViewListsAColumnCalledUser(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE t (id INT PRIMARY KEY, "user" TEXT, owner TEXT); INSERT INTO t VALUES (1, 'ann', 'ann');
		CREATE VIEW v AS SELECT user, count(*) AS n FROM t GROUP BY user ORDER BY user`)
	if got := s.exec("FROM v").lines(); got != "ann | 1\n" {
		t.Errorf("the view has %s", got)
	}
	for _, query := range []string{"SELECT user FROM t WHERE owner = user", "SELECT id FROM t WHERE owner IN ('a', user, 'b')", "SELECT user AS me FROM t"} {
		if _, err := s.run("CREATE VIEW w AS " + query); !problem.Is(err, problem.Ambiguous) {
			t.Errorf("%s: %v", query, err)
		}
	}
}
