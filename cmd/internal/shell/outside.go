package shell

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"

	"kalamlog.dev/kalam/cmd/internal/terminal"
)

// output changes where results go.
func (s *session) output(ctx context.Context, to string) error {
	if s.to != nil {
		err := s.to.Close()
		if s.to = nil; err != nil {
			return fmt.Errorf("end what results were written to: %w", err)
		}
	}
	if to == "" {
		return nil
	}
	var err error
	if command, ok := strings.CutPrefix(to, "|"); ok {
		s.to, err = s.pipe(ctx, command)
	} else {
		s.to, err = create(to)
	}
	return err
}

func create(file string) (io.WriteCloser, error) {
	f, err := os.Create(atHome(file))
	if err != nil {
		return nil, fmt.Errorf("write results to a file: %w", err)
	}
	return f, nil
}

// outside returns a command of this machine. Ctrl-C reaches it through the terminal.
func (s *session) outside(ctx context.Context, command string) *exec.Cmd {
	cmd := exec.CommandContext(context.WithoutCancel(ctx), "sh", "-c", command)
	cmd.Stdout, cmd.Stderr = s.Out, s.Err
	return cmd
}

// pipe returns the input of a program. Close waits until that has ended.
func (s *session) pipe(ctx context.Context, command string) (io.WriteCloser, error) {
	cmd := s.outside(ctx, command)
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, fmt.Errorf("write results to a program: %w", err)
	}
	return &program{WriteCloser: in, cmd: cmd}, nil
}

// program takes results on its input.
type program struct {
	io.WriteCloser
	cmd *exec.Cmd
}

// Close implements io.Closer.
func (p *program) Close() error { return errors.Join(p.WriteCloser.Close(), p.cmd.Wait()) }

// system runs a command, or a shell until somebody leaves it.
func (s *session) system(ctx context.Context, command string) error {
	if command == "" {
		if command = `exec "${SHELL:-sh}"`; !s.person {
			return errors.New(`name a command: \! ls`)
		}
	}
	cmd := s.outside(ctx, command)
	if s.person {
		cmd.Stdin = os.Stdin
	}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", terminal.Clean(command), err)
	}
	return nil
}

// typedBefore shows the history, or writes it to a file.
func (s *session) typedBefore(_ context.Context, file string) error {
	if s.history == nil {
		return errors.New(`\s needs a terminal`)
	}
	text := strings.Join(s.history.entries, "\n") + "\n"
	if file == "" {
		return s.show(func(out io.Writer, l look) error {
			_, err := io.WriteString(l.safe(out), text)
			return err
		})
	}
	if err := os.WriteFile(atHome(file), []byte(text), 0o600); err != nil {
		return fmt.Errorf("write the history: %w", err)
	}
	return nil
}
