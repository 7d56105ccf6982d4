package manual

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	code     = regexp.MustCompile("(?ms)^```.*?^```$|`[^`\n]*`")
	linked   = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading  = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	inAnchor = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	docsPath = regexp.MustCompile(`(?:^|[^/\w])(docs/(?:decisions/\d{4}|[\w/-]+\.md))`)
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
	for _, file := range files(t, ".go", ".md", ".json", ".html", ".txt", "Makefile") {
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
	for list, pattern := range map[string]string{"docs/README.md": "docs/[a-z]*.md", "docs/decisions/README.md": "docs/decisions/0*.md"} {
		pages, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil || len(pages) == 0 {
			t.Fatalf("no pages %s: %v", pattern, err)
		}
		text := read(t, list)
		for _, page := range pages {
			name, err := filepath.Rel(filepath.Join(root, path.Dir(list)), page)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(text, "("+filepath.ToSlash(name)) {
				t.Errorf("%s does not list %s", list, name)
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
		if path.Dir(page) != "docs/decisions" {
			manual.WriteString(read(t, page))
		}
	}
	for _, decision := range files(t, ".md") {
		if name, ok := strings.CutPrefix(decision, "docs/decisions/0"); ok && !strings.Contains(manual.String(), "decisions/0"+name) {
			t.Errorf("no page links %s", decision)
		}
	}
}
