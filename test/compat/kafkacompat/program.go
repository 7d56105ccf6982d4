package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"
)

// errLacks is returned when a client has no such feature.
var errLacks = errors.New("the client has no such feature")

// lacks is the exit status for errLacks.
const lacks = 3

// running is a running program.
type running struct {
	cmd    *exec.Cmd
	input  io.WriteCloser
	signal bool          // stopped by a signal rather than by end of input
	over   chan struct{} // closed when the program exits or closes its output
	said   tail

	// mu guards lines.
	mu    sync.Mutex
	lines []string // standard output
	news  chan struct{}
}

// start starts a client on a task.
func (c client) start(ctx context.Context, task, servers, topic string, settings ...string) (*running, error) {
	command := c.command(task, servers, topic, settings)
	if command == nil {
		return nil, errLacks
	}
	r, err := launch(ctx, command...)
	if err == nil {
		r.signal = c.signal
	}
	return r, err
}

// launch starts a program. The program and all its children are killed when ctx is done.
func launch(ctx context.Context, command ...string) (*running, error) {
	r := &running{cmd: exec.CommandContext(ctx, command[0], command[1:]...), over: make(chan struct{}), news: make(chan struct{}, 1)}
	r.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	r.cmd.Cancel = func() error { return syscall.Kill(-r.cmd.Process.Pid, syscall.SIGKILL) }
	r.cmd.WaitDelay = 5 * time.Second
	r.cmd.Stderr = &r.said
	out, err := r.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if r.input, err = r.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if err := r.cmd.Start(); err != nil {
		return nil, err
	}
	go r.hear(out)
	return r, nil
}

func (r *running) hear(out io.Reader) {
	defer close(r.over)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		r.mu.Lock()
		r.lines = append(r.lines, lines.Text())
		r.mu.Unlock()
		select {
		case r.news <- struct{}{}:
		default: // a notification is already pending
		}
	}
}

// read returns the records printed so far.
func (r *running) read() []record {
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []record
	for _, line := range r.lines {
		if rest, ok := strings.CutPrefix(line, "record "); ok {
			all = append(all, parse(rest))
		}
	}
	return all
}

// end asks the client to stop and waits for it to exit.
func (r *running) end() error {
	if r.signal {
		_ = r.cmd.Process.Signal(syscall.SIGTERM) // wait reports an earlier exit
	} else {
		_, _ = io.WriteString(r.input, "end\n") // likewise
	}
	return r.wait()
}

// wait waits for the client to exit on its own. The error includes the client's error output.
func (r *running) wait() error {
	_ = r.input.Close() // the client may have stopped reading
	<-r.over
	err := r.cmd.Wait()
	if err == nil {
		return nil
	}
	if r.cmd.ProcessState.ExitCode() == lacks {
		return errLacks
	}
	return fmt.Errorf("%w, and said:\n%s", err, &r.said)
}

// do runs a task to completion and returns the finished program with its output.
func (c client) do(ctx context.Context, task, servers, topic string, settings ...string) (*running, error) {
	r, err := c.start(ctx, task, servers, topic, settings...)
	if err != nil {
		return nil, err
	}
	if err := r.wait(); err != nil {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("%s did not end in time: %w", task, err)
		}
		return nil, fmt.Errorf("%s: %w", task, err)
	}
	return r, nil
}

// tail keeps a client's most recent output.
type tail struct {
	mu   sync.Mutex
	text []byte
}

const kept = 4 << 10 // bytes

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-kept):]
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}
