package manual

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	sourceFile = regexp.MustCompile(`^[\w./-]+\.go$`)
	tableCell  = regexp.MustCompile(`(?m)^\| ([\w./, -]+\.go) \|`)
	makeTarget = regexp.MustCompile(`\bmake (?:-\w+ )?([a-z][a-z-]*)`)
	testRun    = regexp.MustCompile(`go test (\./[\w./]+)[^\n` + "`" + `]* -run '?(Test\w+)`)
)

// TestFilesNamedInPages checks that the source files named in Markdown pages exist, including those
// in the file maps of DESIGN.md. A name is relative to the root, the page's directory, or one of
// that directory's subdirectories.
func TestFilesNamedInPages(t *testing.T) {
	t.Parallel()
	for _, page := range files(t, ".md") {
		text := read(t, page)
		var names []string
		for _, quoted := range inCode.FindAllString(text, -1) {
			names = append(names, strings.Trim(quoted, "`"))
		}
		for _, m := range tableCell.FindAllStringSubmatch(text, -1) {
			names = append(names, strings.Split(m[1], ", ")...)
		}
		for _, name := range names {
			if sourceFile.MatchString(name) && !strings.Contains(name, "NN_") && !isThere(name, path.Join(path.Dir(page), name), path.Join(path.Dir(page), "*", name)) {
				t.Errorf("%s names %s, which is not there", page, name)
			}
		}
	}
}

// isThere reports whether any file matches one of the patterns.
func isThere(patterns ...string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		found, err := filepath.Glob(filepath.Join(root, pattern))
		return err == nil && len(found) > 0
	})
}

// TestCommandsOfDevelopers checks that the make targets and tests in documented commands exist.
func TestCommandsOfDevelopers(t *testing.T) {
	t.Parallel()
	makefile := read(t, "Makefile") + read(t, "test/tools.mk") + read(t, "test/suites.mk")
	for _, page := range files(t, ".md") {
		for _, quoted := range code.FindAllString(read(t, page), -1) {
			for _, m := range makeTarget.FindAllStringSubmatch(quoted, -1) {
				if !strings.Contains(makefile, "\n"+m[1]+":") {
					t.Errorf("%s: there is no make %s", page, m[1])
				}
			}
			for _, m := range testRun.FindAllStringSubmatch(quoted, -1) {
				if !hasTest(t, m[1], m[2]) {
					t.Errorf("%s: %s has no test that begins with %s", page, m[1], m[2])
				}
			}
		}
	}
}

// TestTestsNamedInPages checks that the tests named in pages exist.
func TestTestsNamedInPages(t *testing.T) {
	t.Parallel()
	var tests strings.Builder
	for _, file := range files(t, "_test.go") {
		tests.WriteString(read(t, file))
	}
	for _, page := range files(t, ".md") {
		for _, name := range regexp.MustCompile("`(Test\\w+)`").FindAllStringSubmatch(read(t, page), -1) {
			if !strings.Contains(tests.String(), "\nfunc "+name[1]+"(") {
				t.Errorf("%s names %s, which is not there", page, name[1])
			}
		}
	}
}

func hasTest(t *testing.T, folder, name string) bool {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(root, folder, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range found {
		if raw, err := os.ReadFile(file); err == nil && strings.Contains(string(raw), "\nfunc "+name) {
			return true
		}
	}
	return false
}
