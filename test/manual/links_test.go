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
	code     = regexp.MustCompile("(?ms)^```.*?^```$|`[^`\n]*`")
	linked   = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading  = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	inAnchor = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	docsPath = regexp.MustCompile(`(?:^|[^/\w])(docs/(?:internals/decisions/\d{4}|[\w/-]+\.md))`)
)

// TestLinks checks every link between the Markdown files, including its anchor.
func TestLinks(t *testing.T) {
	t.Parallel()
	for _, page := range files(t, ".md") {
		for _, m := range linked.FindAllStringSubmatch(code.ReplaceAllString(read(t, page), ""), -1) {
			target, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			to := page
			if target != "" {
				to = path.Join(path.Dir(page), target)
			}
			if _, err := os.Stat(filepath.Join(root, to)); err != nil {
				t.Errorf("%s: %s leads nowhere", page, m[1])
			} else if anchor != "" && !anchors(read(t, to))[anchor] {
				t.Errorf("%s: %s has no heading %q", page, to, anchor)
			}
		}
	}
}

// anchors returns the link anchors of a page's headings.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(regexp.MustCompile("(?ms)^```.*?^```$").ReplaceAllString(text, ""), -1) {
		name := inAnchor.ReplaceAllString(strings.ToLower(m[1]), "")
		found[strings.ReplaceAll(name, " ", "-")] = true
	}
	return found
}

// TestPagesNamedInCode checks that the pages referenced by comments and messages exist.
func TestPagesNamedInCode(t *testing.T) {
	t.Parallel()
	for _, file := range files(t, ".go", ".md", ".json", ".html", ".txt", ".mk", "Makefile") {
		for _, m := range docsPath.FindAllStringSubmatch(read(t, file), -1) {
			if found, err := filepath.Glob(filepath.Join(root, m[1]+"*")); err != nil || len(found) == 0 {
				t.Errorf("%s names %s, which is not there", file, m[1])
			}
		}
	}
}

// TestEveryPageIsListed checks the tables of contents of the manual and of the decisions.
func TestEveryPageIsListed(t *testing.T) {
	t.Parallel()
	records := slices.DeleteFunc(files(t, ".md"), func(file string) bool { return !strings.HasPrefix(file, decisions+"0") })
	for folder, pages := range map[string][]string{"docs/": manualPages(t), decisions: records} {
		if len(pages) == 0 {
			t.Fatalf("%s has no pages", folder)
		}
		list := read(t, folder+"README.md")
		for _, page := range pages {
			if !strings.Contains(list, "("+strings.TrimPrefix(page, folder)) {
				t.Errorf("%sREADME.md does not list %s", folder, page)
			}
		}
	}
}

// TestDecisionsAreLinked checks that each decision is linked from a page other than the list of
// decisions.
func TestDecisionsAreLinked(t *testing.T) {
	t.Parallel()
	var manual strings.Builder
	for _, page := range files(t, ".md") {
		if path.Dir(page) != "docs/internals/decisions" {
			manual.WriteString(read(t, page))
		}
	}
	for _, decision := range files(t, ".md") {
		if name, ok := strings.CutPrefix(decision, "docs/internals/decisions/0"); ok && !strings.Contains(manual.String(), "decisions/0"+name) {
			t.Errorf("no page links %s", decision)
		}
	}
}
