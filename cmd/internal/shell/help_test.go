package shell

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "write docs/reference/sql/statements.md anew")

const statementsPage = "../../../docs/reference/sql/statements.md"

const statementsIntroduction = `# SQL statements

This page gives the syntax, the required privileges and an example of each statement. The shell
shows the same text with ~\h STATEMENT~. The examples build on each other.

In the syntax, ~[ ]~ encloses an optional part, ~{ | }~ encloses alternatives, and ~...~ repeats the
previous item. Administrators have all privileges, and the owner of a schema counts as an
[owner](privileges.md#ownership) of everything in it.
[PostgreSQL's dialect](postgres-dialect.md) has further clauses, such as ~TEMPORARY~.

| Group | Statements |
|---|---|
`

// sectionParts matches a complete section: its description, syntax, privileges, the place where the
// example runs, the example, and the title and path of the page with the details.
var sectionParts = regexp.MustCompile(`^((?:\S.*\n)+)Syntax:\n((?:  .+\n\n?)+)Privileges: ((?:\S.*\n)+)` +
	`Example( in psql| with an object store|):\n((?:  .+\n)+)Details: (.+) \(docs/(\S+)\)$`)

// TestStatementsPage checks that the manual has the current text of \h.
func TestStatementsPage(t *testing.T) {
	t.Parallel()
	want := statementsText(t)
	if *rewrite {
		if err := os.WriteFile(statementsPage, []byte(want), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(statementsPage)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is out of date: go test ./cmd/internal/shell -run TestStatementsPage -rewrite", statementsPage)
	}
}

func statementsText(t *testing.T) string {
	t.Helper()
	var groups []string
	var index, sections strings.Builder
	links := map[string][]string{}
	for _, s := range topics() {
		if !slices.Contains(groups, s.group) {
			groups = append(groups, s.group)
			fmt.Fprintf(&sections, "\n## %s\n", s.group)
		}
		anchor := strings.NewReplacer(",", "", " ", "-").Replace(strings.ToLower(s.title))
		links[s.group] = append(links[s.group], fmt.Sprintf("[%s](#%s)", s.title, anchor))
		sections.WriteString(sectionText(t, s))
	}
	for _, group := range groups {
		fmt.Fprintf(&index, "| %s | %s |\n", group, strings.Join(links[group], ", "))
	}
	return strings.ReplaceAll(statementsIntroduction, "~", "`") + index.String() + sections.String()
}

func sectionText(t *testing.T, s topic) string {
	t.Helper()
	m := sectionParts.FindStringSubmatch(s.body)
	if m == nil {
		t.Fatalf("%s needs a description, Syntax, Privileges, Example and Details, in this order", s.title)
	}
	description, syntax, privileges, place, example, title := m[1], m[2], m[3], m[4], m[5], m[6]
	link, err := filepath.Rel("reference/sql", m[7])
	if err != nil {
		t.Fatal(err)
	}
	block := func(language, code string) string {
		return "```" + language + strings.ReplaceAll("\n"+code, "\n  ", "\n") + "```\n"
	}
	if example = block("sql", example); place != "" {
		example = "Example" + place + ":\n\n<!-- not run: TestHelpOfStatements runs it. -->\n" + example
	}
	return fmt.Sprintf("\n### %s\n\n%sSee [%s](%s).\n\n%s\n**Privileges:** %s\n%s",
		s.title, description, title, filepath.ToSlash(link), block("syntax", syntax), privileges, example)
}

func TestHelpFitsATerminal(t *testing.T) {
	t.Parallel()
	texts := []string{inColumns(statementNames())}
	for _, s := range topics() {
		texts = append(texts, s.text(false))
	}
	for line := range strings.SplitSeq(strings.Join(texts, ""), "\n") {
		if len(line) > 80 && !strings.HasPrefix(line, "Details: ") { // a path cannot be wrapped
			t.Errorf("longer than 80 columns: %s", line)
		}
	}
}

func TestTopicsFor(t *testing.T) {
	t.Parallel()
	for words, want := range map[string]string{
		"SET":             "SET, RESET",
		"DROP QUEUE":      "DROP MATERIALIZED VIEW, DROP QUEUE",
		"SHOW TABLES":     "SHOW",
		"CREATE TABLE AS": "CREATE TABLE",
		"CREATE TO":       "CREATE TOPIC, DROP TOPIC; CREATE TOKEN, DROP TOKEN",
		"CREATE RULE":     "",
	} {
		var titles []string
		for _, s := range topicsFor(strings.Fields(words)) {
			titles = append(titles, s.title)
		}
		if got := strings.Join(titles, "; "); got != want {
			t.Errorf("%s finds %q, want %q", words, got, want)
		}
	}
}
