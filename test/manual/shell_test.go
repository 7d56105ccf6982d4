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

// stream is a program that runs in the background during the following blocks.
type stream struct {
	command string
	cmd     *exec.Cmd
	out     io.Reader
	said    string // output that has not been matched against the page yet
}

// command returns a command that runs in the reader's environment.
func (r *reader) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "PATH="+filepath.Join(r.dir, "bin")+":"+os.Getenv("PATH"), "KALAM_URL="+r.server.URL)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// elsewhere matches an address or path that does not belong to the test. A page may show it, but
// tests must not access it.
var elsewhere = regexp.MustCompile(`https?://[^\s'"]+|\b\d+\.\d+\.\d+\.\d+\b|\b[A-Za-z][\w.-]*:\d{2,5}\b|(?:^|\s)/\w[^\s]*`)

var here = regexp.MustCompile(`^((https?://)?(127\.0\.0\.1|localhost):\d+(/.*)?|127\.0\.0\.1)$`)

// reachesOut returns the part of commands that would access anything other than the test's
// directory and server, or "" if there is none.
func reachesOut(commands string) string {
	for _, found := range elsewhere.FindAllString(commands, -1) {
		found = strings.TrimSpace(found)
		if !here.MatchString(found) {
			return found
		}
	}
	return ""
}

// endless matches the start of a final command that runs indefinitely.
var endless = regexp.MustCompile(`(?m)^(curl -\w*N|(bin/)?kalam subscribe |((\w+=\S+ )*(bin/)?kalam serve)\b)`)

// shell runs a block of commands and saves their output.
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

// missingProgram returns a program that the commands require but that is not installed.
func missingProgram(commands string) string {
	for _, program := range []string{"curl", "kcat"} {
		if _, err := exec.LookPath(program); err != nil && strings.Contains(commands, program+" ") {
			return program
		}
	}
	return ""
}

// follow starts a program that runs until the next call to follow or the end of the page.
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
		_ = r.stream.cmd.Cancel() // the process may have exited
		_ = r.stream.cmd.Wait()
		r.stream = nil
	}
}

// progress matches the event that a live query sends when it is idle.
var progress = regexp.MustCompile(`event: progress\nid: .*\ndata: .*\n\n|\{"event":"progress".*\n`)

// began matches an event that follows the choice of a live query's first position, in any format. "subscribed"
// can precede that choice, so that a write after it may still be among the initial rows.
var began = regexp.MustCompile(`(?m)(event"?: ?"?|^)(row|reset|ready|insert|update|delete|progress|error)\b|^event,`)

// prints reads until the program's output matches the output shown on a page.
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

// reads reads until found returns a non-negative number for the accumulated output.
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
