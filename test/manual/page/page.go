// Package page reads the code blocks of README.md and docs, for the tests that run them.
package page

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// Block is a fenced code block of a page.
type Block struct {
	Page     string // path in the repository
	Line     int    // line number of the first line of text
	Heading  string // heading of the enclosing section
	Language string
	Text     string
	RunBy    string // test that runs the block, from the preceding <!-- run by TestX -->
	NotRun   string // why no test runs it, from <!-- not run: reason, and the covering test -->
}

var (
	fence   = regexp.MustCompile("^```(\\w*)$")
	heading = regexp.MustCompile(`^#+ (.+)$`)
	runBy   = regexp.MustCompile(`^<!-- run by (Test\w+) -->$`)
	notRun  = regexp.MustCompile(`^<!-- not run: (.+) -->$`)
)

// Blocks returns the code blocks of a page in order. root is the repository's root directory.
func Blocks(t testing.TB, root, page string) []Block {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join(root, page))
	if err != nil {
		t.Fatal(err)
	}
	var blocks []Block
	next, open := Block{Page: page}, false
	for i, line := range strings.Split(string(raw), "\n") {
		m := fence.FindStringSubmatch(line)
		switch {
		case open && m != nil:
			blocks = append(blocks, next)
			next, open = Block{Page: page, Heading: next.Heading}, false
		case open:
			next.Text += line + "\n"
		case m != nil:
			next.Line, next.Language, open = i+2, m[1], true
		default:
			next.RunBy, next.NotRun = first(runBy, line), first(notRun, line)
			if h := first(heading, line); h != "" {
				next.Heading = h
			}
		}
	}
	if open {
		t.Fatalf("%s:%d: the code block does not end", page, next.Line)
	}
	return blocks
}

func first(r *regexp.Regexp, line string) string {
	if m := r.FindStringSubmatch(line); m != nil {
		return m[1]
	}
	return ""
}

// RunBy returns the blocks of a page whose comments name the running test.
func RunBy(t testing.TB, root, page string) []Block {
	t.Helper()
	test, _, _ := strings.Cut(t.Name(), "/")
	var blocks []Block
	for _, b := range Blocks(t, root, page) {
		if b.RunBy == test || strings.Contains(b.NotRun, test+" ") {
			blocks = append(blocks, b)
		}
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has nothing for %s", page, test)
	}
	return blocks
}
