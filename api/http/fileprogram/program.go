// Package fileprogram reads uploaded files in a separate process. A corrupt file can make the
// libraries for Parquet and Arrow exhaust memory, which then terminates only that process.
package fileprogram

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os/exec"
	"slices"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/format/tabular"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// Program describes the program that reads files.
type Program struct {
	// Command reads a file from standard input and writes its rows as NDJSON. The last argument is
	// the file format. On failure, the last line of standard error is the error message.
	Command []string
	Dir     string // directory for a temporary copy of the file
}

// TextColumnsVariable is the environment variable that tells a Program which binary columns
// contain text. It lists one column per line.
const TextColumnsVariable = "TEXT_COLUMNS"

// With DetectFormat as its format, a Program reads any file as kalam load does, and writes a
// description before the rows. The environment variable ParametersVariable has the query string.
const (
	DetectFormat       = "detect"
	ParametersVariable = "PARAMETERS"
)

// MaxError is the maximum length of a Program's error message in bytes.
const MaxError = 500

// Limits on concurrent file programs, in total and per user. A program runs for as long as its
// client sends the file, so one user must not occupy all slots.
const (
	filePrograms        = 3
	fileProgramsPerUser = 2
)

// fileSlots limits the number of concurrent file programs. The zero value is ready for use.
type fileSlots struct {
	mu      sync.Mutex
	running int
	byUser  map[string]int
	freed   chan struct{} // closed when a program exits; nil if there are no waiters
}

// take waits until the user may run a program. The caller must call free when the program has
// exited.
func (s *fileSlots) take(ctx context.Context, user string) (free func(), err error) {
	for {
		freed := s.tryTake(user)
		if freed == nil {
			return func() { s.free(user) }, nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// tryTake takes a slot and returns nil, or returns a channel that is closed when one is freed.
func (s *fileSlots) tryTake(user string) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running >= filePrograms || s.byUser[user] >= fileProgramsPerUser {
		if s.freed == nil {
			s.freed = make(chan struct{})
		}
		return s.freed
	}
	if s.byUser == nil {
		s.byUser = make(map[string]int)
	}
	s.running++
	s.byUser[user]++
	return nil
}

func (s *fileSlots) free(user string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	if s.byUser[user]--; s.byUser[user] == 0 {
		delete(s.byUser, user)
	}
	if s.freed != nil {
		close(s.freed)
		s.freed = nil
	}
}

// Rows reads the rows that a file program writes.
type Rows struct {
	*tabular.JSON
	cmd    *exec.Cmd
	stderr bytes.Buffer
	end    context.CancelFunc
	free   func() // releases the slot; nil once it is released
}

// Runner runs a limited number of programs. It is safe for concurrent use.
type Runner struct {
	Program
	MaxRow int // bytes

	slots fileSlots
}

// Read starts a program that reads a body in format f. env is its environment.
func (s *Runner) Read(ctx context.Context, f tabular.Format, body io.Reader, buf []byte, env []string) (*Rows, error) {
	if len(s.Command) == 0 {
		return nil, problem.New(problem.Unsupported, "this server reads no %s", f).WithHint("send JSON, NDJSON or CSV, or use kalam load")
	}
	caller, _ := identity.FromContext(ctx)
	free, err := s.slots.take(ctx, caller.Name)
	if err != nil {
		return nil, err
	}
	args := append(slices.Clip(s.Command[1:]), string(f))
	ctx, end := context.WithCancel(ctx)
	rows := &Rows{cmd: exec.CommandContext(ctx, s.Command[0], args...), end: end, free: free}
	rows.cmd.WaitDelay = time.Second // in case the client stops sending
	rows.cmd.Dir, rows.cmd.Stdin, rows.cmd.Stderr, rows.cmd.Env = s.Dir, body, &rows.stderr, append([]string{"TMPDIR=."}, env...)
	out, err := rows.cmd.StdoutPipe()
	if err == nil {
		err = rows.cmd.Start()
	}
	if err != nil {
		end()
		rows.free()
		return nil, err
	}
	rows.JSON = tabular.NewJSON(out, buf, s.MaxRow)
	return rows, nil
}

// Next implements tabular.Reader. At the end of the rows it waits for the program and reports its
// failure, if any.
func (r *Rows) Next() ([]byte, error) {
	row, err := r.JSON.Next()
	if err == nil || r.free == nil {
		return row, err
	}
	if !errors.Is(err, io.EOF) {
		r.Stop() // the program would block on writing its remaining output
		return nil, err
	}
	failed := r.close()
	if failed == nil {
		return nil, err
	}
	if p := problem.As(failed); p != nil { // reading the request body failed
		return nil, p
	}
	message := bytes.TrimSpace(r.stderr.Bytes())
	if at := bytes.LastIndexByte(message, '\n'); at >= 0 || len(message) == 0 || len(message) > MaxError {
		message = []byte("the file is damaged, or takes too much memory")
	}
	return nil, problem.New(problem.InvalidValue, "%s", message).Because(failed)
}

// Rejected implements tabular.Reader. Rows after a corrupt part of the file cannot be read.
func (r *Rows) Rejected() (text []byte, ok bool) { return nil, false }

// close waits for the program to exit, if it is running, and releases its slot.
func (r *Rows) close() error {
	if r.free == nil {
		return nil
	}
	err := r.cmd.Wait()
	r.end()
	r.free()
	r.free = nil
	return err
}

// Stop terminates the program when no more rows are needed.
func (r *Rows) Stop() {
	r.end()
	_ = r.close()
}
