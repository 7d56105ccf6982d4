package shell

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
)

// pager is where a result for a terminal goes. What fits on the screen is printed as it is, longer
// results go through a program with which people scroll. Close waits until they have left it.
type pager struct {
	terminal io.Writer
	rows     int // of the terminal
	command  string

	held    bytes.Buffer // what has come while it fitted
	lines   int
	running *exec.Cmd
	to      io.WriteCloser // the program, if it runs; the terminal if there is none
}

// pagerCommand returns the program that the environment names, "" if results shall not be paged.
func pagerCommand() string {
	for _, name := range []string{"KALAM_PAGER", "PAGER"} {
		if command, ok := os.LookupEnv(name); ok {
			return strings.TrimSpace(command)
		}
	}
	return "less"
}

// Write implements io.Writer.
func (p *pager) Write(b []byte) (int, error) {
	if p.to != nil {
		return p.to.Write(b)
	}
	p.held.Write(b)
	p.lines += bytes.Count(b, []byte{'\n'})
	if p.lines < p.rows {
		return len(b), nil
	}
	p.start()
	if _, err := p.to.Write(p.held.Bytes()); err != nil {
		return 0, err
	}
	p.held.Reset()
	return len(b), nil
}

// start runs the program. It runs beyond a Ctrl-C, which is for what it shows.
func (p *pager) start() {
	p.to = keepOpen{p.terminal}
	if p.command == "" {
		return
	}
	cmd := exec.CommandContext(context.Background(), "sh", "-c", "exec "+p.command)
	cmd.Stdout, cmd.Stderr = p.terminal, os.Stderr
	cmd.Env = os.Environ()
	if os.Getenv("LESS") == "" {
		cmd.Env = append(cmd.Env, "LESS=-SRFX")
	}
	in, err := cmd.StdinPipe()
	if err != nil {
		return
	}
	if _, err := exec.LookPath(strings.Fields(p.command)[0]); err != nil || cmd.Start() != nil {
		in.Close()
		return
	}
	p.running, p.to = cmd, in
}

// Close implements io.Closer.
func (p *pager) Close() error {
	if p.to == nil {
		_, err := p.terminal.Write(p.held.Bytes())
		return err
	}
	err := p.to.Close()
	if p.running == nil {
		return err
	}
	var left *exec.ExitError
	if err := p.running.Wait(); err != nil && !errors.As(err, &left) {
		return err
	}
	return nil
}

// keepOpen is a writer that others close.
type keepOpen struct{ io.Writer }

// Close implements io.Closer.
func (keepOpen) Close() error { return nil }
