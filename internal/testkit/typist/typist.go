// Package typist simulates a user at a terminal, for tests of programs that read lines
// interactively.
package typist

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/creack/pty"
)

// patience is for busy machines.
const patience = time.Minute

// Terminal is one in which a program runs.
type Terminal struct {
	t     *testing.T
	pty   *os.File
	cmd   *exec.Cmd
	wait  func() error // for the end of cmd
	mu    sync.Mutex
	said  bytes.Buffer
	grown chan struct{} // gets a value when more was said
	read  int           // so much was looked at
}

// Start runs a program on a terminal of its own. It is killed when the test ends. The program is
// told that the terminal does little, so that it prints text alone, and keeps its history in a
// folder.
func Start(t *testing.T, cmd *exec.Cmd, state string) *Terminal {
	t.Helper()
	cmd.Env = append(cmd.Environ(), "TERM=dumb", "XDG_STATE_HOME="+state, "PAGER=cat", "INPUTRC=/dev/null")
	f, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 50, Cols: 100})
	if err != nil {
		t.Fatal(err)
	}
	term := &Terminal{t: t, pty: f, cmd: cmd, wait: sync.OnceValue(cmd.Wait), grown: make(chan struct{}, 1)}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.Copy(term, f) // it ends with an error when the program does
	}()
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the terminal has %q", term.Said())
		}
		_ = cmd.Process.Kill() // it may have ended
		_ = term.wait()        // killed, or looked at before
		<-done
		f.Close()
	})
	return term
}

// Write implements io.Writer: it takes what the program says.
func (term *Terminal) Write(p []byte) (int, error) {
	term.mu.Lock()
	defer term.mu.Unlock()
	select {
	case term.grown <- struct{}{}:
	default:
	}
	return term.said.Write(p)
}

// Said returns all that the program has said.
func (term *Terminal) Said() string {
	term.mu.Lock()
	defer term.mu.Unlock()
	return term.said.String()
}

// Types presses keys.
func (term *Terminal) Types(keys string) {
	term.t.Helper()
	if _, err := io.WriteString(term.pty, keys); err != nil {
		term.t.Fatal(err)
	}
}

// Sees waits until the program has said some texts, one after the other, which it has not said
// before.
func (term *Terminal) Sees(texts ...string) {
	term.t.Helper()
	for _, text := range texts {
		term.SeesLike(regexp.MustCompile(regexp.QuoteMeta(text)))
	}
}

// SeesLike waits until the program has said something that it has not said before and that matches.
func (term *Terminal) SeesLike(like *regexp.Regexp) {
	term.t.Helper()
	late := time.After(patience)
	for {
		unread := term.Said()[term.read:]
		if at := like.FindStringIndex(unread); at != nil {
			term.read += at[1]
			return
		}
		select {
		case <-term.grown:
		case <-late:
			term.t.Fatalf("no %q in %q", like, unread)
		}
	}
}

// Leaves waits until the program ends, which must be without an error.
func (term *Terminal) Leaves() {
	term.t.Helper()
	late := time.AfterFunc(patience, func() { _ = term.cmd.Process.Kill() }) // which wait tells
	defer late.Stop()
	if err := term.wait(); err != nil {
		term.t.Errorf("the program ended with %v", err)
	}
}
