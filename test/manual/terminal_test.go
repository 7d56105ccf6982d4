package manual

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/cmd/kalam/livetable/tty"
	"kalamlog.dev/kalam/cmd/kalam/shell/typist"
	"kalamlog.dev/kalam/test/manual/page"
)

// prompt is what the shell says before each line that somebody types.
var prompt = regexp.MustCompile(`^kalam[\w.]*[^\w\s]> `)

// session types what a page shows behind its prompts, and waits for the lines between them. The
// first line has the program.
func (r *reader) session(t *testing.T, b page.Block) {
	t.Helper()
	program, lines, _ := strings.Cut(strings.TrimPrefix(r.here(b.Text), "$ "), "\n")
	cmd := r.command(t.Context(), "bash", "-c", "exec "+program)
	cmd.SysProcAttr = nil // the terminal makes a session, which is more than a group
	term := typist.Start(t, cmd, t.TempDir())
	first := ""
	for line := range strings.Lines(lines) {
		line = strings.TrimSuffix(line, "\n")
		if p := prompt.FindString(line); p != "" {
			if first == "" {
				first = p
			}
			term.Sees(p)
			term.Types(line[len(p):] + "\r")
		} else {
			term.SeesLike(regexp.MustCompile(pattern(line)))
		}
	}
	term.Sees(first) // keys that come earlier are not the editor's
	term.Types("\x04")
	term.Leaves()
}

// colour is how the screen of a test tells a colour.
var colour = regexp.MustCompile(`</?[a-z]*>`)

// liveTable starts the live query of the last command again, on a terminal, and waits until that
// looks as the page shows it.
func (r *reader) liveTable(t *testing.T, b page.Block) {
	t.Helper()
	terminal, err := tty.Open(80, 24)
	if err != nil {
		t.Fatal(err)
	}
	defer terminal.Close()
	cmd := r.command(t.Context(), "bash", "-c", "exec "+r.stream.command)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal.Program, terminal.Program, terminal.Program
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Cancel() // it may be gone already
		_ = cmd.Wait()
	}()
	late := time.After(patience)
	for {
		shown, news := terminal.Screen()
		if prints(b.Text, colour.ReplaceAllString(shown, "")) {
			return
		}
		select {
		case <-news:
		case <-late:
			t.Fatalf("%s:%d: the terminal shows\n%s", b.Page, b.Line, shown)
		}
	}
}
