package shell

import (
	"context"
	_ "embed"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"kalamlog.dev/kalam/cmd/internal/terminal"
)

// statementsHelp is the source of \h and of docs/reference/sql/statements.md. "# Name" begins a
// group, and "## STATEMENT, ..." a section about related statements. A section has a description,
// followed by "Syntax:", "Privileges:", "Example:" and "Details:". Code is indented by two spaces,
// or enclosed in backquotes within a sentence. TestHelpOfStatements runs the examples in order.
//
//go:embed statements.txt
var statementsHelp string

// topic is a section of statementsHelp.
type topic struct{ group, title, body string }

// names returns the statements that t describes.
func (t topic) names() []string { return strings.Split(t.title, ", ") }

// topics returns the sections in the order of the file.
var topics = sync.OnceValue(func() (all []topic) {
	for _, text := range strings.Split("\n"+statementsHelp, "\n# ")[1:] {
		sections := strings.Split(text, "\n## ")
		for _, section := range sections[1:] {
			title, body, _ := strings.Cut(section, "\n")
			all = append(all, topic{strings.TrimSpace(sections[0]), title, strings.TrimSpace(body)})
		}
	}
	return all
})

// statementNames returns the names of all statements in alphabetical order.
func statementNames() (names []string) {
	for _, t := range topics() {
		names = append(names, t.names()...)
	}
	slices.Sort(names)
	return names
}

// topicsFor returns the section of the statement with the given name or, if there is none, the
// sections of all statements whose names begin with it. If there are none either, it ignores the
// words that follow a name, so that SHOW TABLES finds SHOW.
func topicsFor(words []string) (found []topic) {
	for n := len(words); n > 0 && found == nil; n-- {
		name := strings.Join(words[:n], " ")
		for _, t := range topics() {
			if slices.Contains(t.names(), name) {
				return []topic{t}
			}
			if n == len(words) && slices.ContainsFunc(t.names(), func(s string) bool { return strings.HasPrefix(s, name) }) {
				found = append(found, t)
			}
		}
	}
	return found
}

// text returns t as it is shown in a terminal.
func (t topic) text(colour bool) string {
	lines := strings.Split(t.title+"\n"+strings.ReplaceAll(t.body, "`", ""), "\n")
	if colour {
		lines[0] = bold + t.title + plain
		for i, line := range lines {
			if strings.HasPrefix(line, "  ") {
				lines[i] = highlight(line)
			}
		}
	}
	return strings.Join(lines, "\n") + "\n\n"
}

// help describes the statements that arg names, or lists all statements if it is empty.
func (s *session) help(_ context.Context, arg string) error {
	words := strings.Fields(strings.ToUpper(arg))
	found := topicsFor(words)
	if len(words) > 0 && found == nil {
		return fmt.Errorf(`there is no help on %s: \h lists the statements`, terminal.Clean(arg))
	}
	return s.show(func(out io.Writer, l look) error {
		if len(words) == 0 {
			_, err := io.WriteString(out, inColumns(statementNames()))
			return err
		}
		for _, t := range found {
			if _, err := io.WriteString(out, t.text(l.colour)); err != nil {
				return err
			}
		}
		return nil
	})
}

// inColumns arranges names in three columns, which fit a terminal of 80 characters.
func inColumns(names []string) string {
	rows := make([]string, (len(names)+2)/3)
	for i, name := range names {
		rows[i%len(rows)] += fmt.Sprintf("%-26s", name)
	}
	for i := range rows {
		rows[i] = strings.TrimRight(rows[i], " ") + "\n"
	}
	return strings.Join(rows, "")
}
