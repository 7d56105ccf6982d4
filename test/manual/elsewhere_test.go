package manual

import (
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/manual/page"
)

var testName = regexp.MustCompile(`\bTest\w+`)

// hasOwnTest checks that the test named in the comment above a block exists. That test either runs
// the block or covers the same behavior.
func hasOwnTest(t *testing.T, b page.Block) {
	t.Helper()
	name := testName.FindString(b.RunBy + b.NotRun)
	for _, file := range files(t, "_test.go") {
		if name == "" || !strings.Contains(read(t, file), "\nfunc "+name+"(") {
			continue
		}
		if b.RunBy != "" && !regexp.MustCompile(`page\.RunBy\(t, \S+, "`+regexp.QuoteMeta(b.Page)+`"\)`).MatchString(read(t, file)) {
			t.Errorf("%s:%d: %s does not take what it runs from the page", b.Page, b.Line, name)
		}
		return
	}
	t.Errorf("%s:%d: no test runs it, and the comment above it names none that shows what it does", b.Page, b.Line)
}
