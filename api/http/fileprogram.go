package http

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os/exec"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/tabular"
)

// FileProgram reads Parquet and Arrow for the server, in a process of its own: a damaged file may
// make the libraries for these formats take all memory, which ends that process alone.
type FileProgram struct {
	// reads a file from standard input, whose format is the last argument, and writes its rows as
	// NDJSON; an error is the last line of its standard error
	Command []string
	Dir     string // where it may keep the file meanwhile
}

// TextColumnsVariable names the environment variable that lists for a FileProgram, one in each line,
// the columns whose binary values are texts.
const TextColumnsVariable = "TEXT_COLUMNS"

// How many of them run at once, and how many for one user. A program runs as long as its client
// sends the file, so no user gets all of them.
const (
	filePrograms       = 3
	fileProgramsOfUser = 2
)

// fileSlots admits file programs. The zero value is ready for use.
type fileSlots struct {
	mu      sync.Mutex
	running int
	byUser  map[string]int
	freed   chan struct{} // closed when a program ends; nil: nobody waits
}

// take waits until the user may run a program. The caller must call free when that has ended.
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
	if s.running >= filePrograms || s.byUser[user] >= fileProgramsOfUser {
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

// fileRows is the rows of a file that a program reads.
type fileRows struct {
	*tabular.JSON
	cmd    *exec.Cmd
	faults bytes.Buffer
	end    context.CancelFunc
	free   func() // gives its place back; nil when that is done
}

// readFile starts to read a body of the format f. texts are the columns of the file that go to texts.
func (s *Server) readFile(ctx context.Context, f tabular.Format, body io.Reader, buf []byte, texts []string) (*fileRows, error) {
	if len(s.files.Command) == 0 {
		return nil, problem.New(problem.Unsupported, "this server reads no %s", f).WithHint("send JSON, NDJSON or CSV, or use kalam load")
	}
	caller, _ := identity.FromContext(ctx)
	free, err := s.fileSlots.take(ctx, caller.Name)
	if err != nil {
		return nil, err
	}
	args := append(s.files.Command[1:len(s.files.Command):len(s.files.Command)], string(f))
	ctx, end := context.WithCancel(ctx)
	rows := &fileRows{cmd: exec.CommandContext(ctx, s.files.Command[0], args...), end: end, free: free}
	rows.cmd.WaitDelay = time.Second // for a client that sends no more
	rows.cmd.Dir, rows.cmd.Stdin, rows.cmd.Stderr, rows.cmd.Env = s.files.Dir, body, &rows.faults, []string{TextColumnsVariable + "=" + strings.Join(texts, "\n")}
	out, err := rows.cmd.StdoutPipe()
	if err == nil {
		err = rows.cmd.Start()
	}
	if err != nil {
		end()
		rows.free()
		return nil, err
	}
	rows.JSON = tabular.NewJSON(out, buf, s.limits.Row)
	return rows, nil
}

// Next implements tabular.Reader. The end of the rows is that of the program, which may have failed.
func (r *fileRows) Next() ([]byte, error) {
	row, err := r.JSON.Next()
	if err == nil || r.free == nil {
		return row, err
	}
	if !errors.Is(err, io.EOF) {
		r.stop() // it would wait for ever to write the rest
		return nil, err
	}
	failed := r.close()
	if failed == nil {
		return nil, err
	}
	if p := problem.As(failed); p != nil { // what the client did to its body
		return nil, p
	}
	said := bytes.TrimSpace(r.faults.Bytes())
	if at := bytes.LastIndexByte(said, '\n'); at >= 0 || len(said) == 0 || len(said) > 500 {
		said = []byte("the file is damaged, or takes too much memory")
	}
	return nil, problem.New(problem.InvalidValue, "%s", said).Because(failed)
}

// Rejected implements tabular.Reader. What follows a damage cannot be read.
func (r *fileRows) Rejected() (text []byte, ok bool) { return nil, false }

// close ends the program, if it runs, and gives its place back.
func (r *fileRows) close() error {
	if r.free == nil {
		return nil
	}
	err := r.cmd.Wait()
	r.end()
	r.free()
	r.free = nil
	return err
}

// stop ends the program when nobody wants more rows.
func (r *fileRows) stop() {
	r.end()
	_ = r.close()
}
