package manual

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/testkit/tty"
	"kalamlog.dev/kalam/internal/testkit/typist"
	"kalamlog.dev/kalam/test/manual/page"
)

// prompt matches the shell's input prompt.
var prompt = regexp.MustCompile(`^kalam[\w.]*[^\w\s]> `)

// session types the input that follows each prompt on a page, and waits for the output between the
// prompts. The first line contains the command to run.
func (r *reader) session(t *testing.T, b page.Block) {
	t.Helper()
	program, lines, _ := strings.Cut(strings.TrimPrefix(r.here(b.Text), "$ "), "\n")
	cmd := r.command(t.Context(), "bash", "-c", "exec "+program)
	cmd.SysProcAttr = nil // the terminal creates a session, which implies a process group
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
	term.Sees(first) // earlier keystrokes would not reach the line editor
	term.Types("\x04")
	term.Leaves()
}

// colour matches the colour markup of the test terminal.
var colour = regexp.MustCompile(`</?[a-z]*>`)

// liveTable reruns the last command's live query on a terminal, and waits until the screen matches
// the page.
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
		_ = cmd.Cancel() // the process may have exited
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
