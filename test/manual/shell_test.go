package manual

import (
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/manual/page"
)

// patience is how long a program may take on a busy machine.
const patience = time.Minute

// stream is a program that goes on while a reader does other things.
type stream struct {
	command string
	cmd     *exec.Cmd
	out     io.Reader
	said    string // what it has printed and no page has shown yet
}

// command prepares a program that runs where the reader of a page is.
func (r *reader) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "PATH="+filepath.Join(r.dir, "bin")+":"+os.Getenv("PATH"), "KALAM_URL="+r.server.URL)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// elsewhere matches an address or a path that is not the test's own: a page may show it, and no
// test may use it.
var elsewhere = regexp.MustCompile(`https?://[^\s'"]+|\b\d+\.\d+\.\d+\.\d+\b|\b[A-Za-z][\w.-]*:\d{2,5}\b|(?:^|\s)/\w[^\s]*`)

var here = regexp.MustCompile(`^((https?://)?(127\.0\.0\.1|localhost):\d+(/.*)?|127\.0\.0\.1)$`)

// reachesOut returns the part of some commands that would leave the folder and the server of the
// test, empty if none does.
func reachesOut(commands string) string {
	for _, found := range elsewhere.FindAllString(commands, -1) {
		found = strings.TrimSpace(found)
		if !here.MatchString(found) {
			return found
		}
	}
	return ""
}

// endless matches the beginning of a last command that does not end.
var endless = regexp.MustCompile(`(?m)^(curl -\w*N|(bin/)?kalam subscribe |((\w+=\S+ )*(bin/)?kalam serve)\b)`)

// shell runs a block of commands and remembers what it prints.
func (r *reader) shell(t *testing.T, b page.Block) {
	t.Helper()
	if missing := missingProgram(b.Text); missing != "" {
		t.Skipf("%s is not installed", missing)
	}
	commands, last, serves := r.here(b.Text), "", false
	if at := endless.FindStringSubmatchIndex(commands); at != nil {
		commands, last, serves = commands[:at[0]], commands[at[0]:], at[6] >= 0
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	r.run(t, b, r.command(ctx, "bash", "-c", "set -euo pipefail\n"+commands))
	if serves {
		r.serve(t, b, last)
	} else if last != "" {
		r.follow(t, b, last)
	}
}

func (r *reader) run(t *testing.T, b page.Block, cmd *exec.Cmd) {
	t.Helper()
	var out, faults bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &faults
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s:%d: %v\n%s%s", b.Page, b.Line, err, out.String(), faults.String())
	}
	r.printed, r.streams = out.String(), false
}

// missingProgram returns the program that commands need and the machine has not.
func missingProgram(commands string) string {
	for _, program := range []string{"curl", "kcat"} {
		if _, err := exec.LookPath(program); err != nil && strings.Contains(commands, program+" ") {
			return program
		}
	}
	return ""
}

// follow starts a program that ends when the next one is followed, or with the page.
func (r *reader) follow(t *testing.T, b page.Block, command string) {
	t.Helper()
	r.endStream()
	cmd := r.command(t.Context(), "bash", "-c", "exec "+command)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	r.stream, r.streams = &stream{command: command, cmd: cmd, out: out}, true
	if !r.stream.reads(func(said string) int { return len(began.FindString(said)) - 1 }) {
		t.Fatalf("%s:%d: the live query does not begin: %s", b.Page, b.Line, r.stream.said)
	}
}

func (r *reader) endStream() {
	if r.stream != nil {
		_ = r.stream.cmd.Cancel() // it may be gone already
		_ = r.stream.cmd.Wait()
		r.stream = nil
	}
}

// progress is an event that comes when nothing else has happened for a while.
var progress = regexp.MustCompile(`event: progress\nid: .*\ndata: .*\n\n|\{"event":"progress".*\n`)

// began finds the first event of a live query, in any format.
var began = regexp.MustCompile(`event("?: ?|,)`)

// prints reads on until the program has printed what a page shows.
func (s *stream) prints(shown string) bool {
	next := regexp.MustCompile(`^\s*` + pattern(shown) + `\s*\n`)
	return s.reads(func(string) int {
		if !strings.Contains(shown, "event: progress") {
			s.said = progress.ReplaceAllString(s.said, "")
		}
		at := next.FindStringIndex(s.said)
		if at == nil {
			return -1
		}
		s.said = s.said[at[1]:]
		return at[1]
	})
}

// reads reads on until found gives no negative number for what was said.
func (s *stream) reads(found func(said string) int) bool {
	late := time.AfterFunc(patience, func() { _ = s.cmd.Cancel() })
	defer late.Stop()
	buf := make([]byte, 4096)
	for found(s.said) < 0 {
		n, err := s.out.Read(buf)
		if s.said += string(buf[:n]); err != nil {
			return false
		}
	}
	return true
}
