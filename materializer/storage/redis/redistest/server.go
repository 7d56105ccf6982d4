// Package redistest starts a real redis-server for tests.
package redistest

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// Server is a redis-server with a directory of its own. It listens only on a Unix socket, and is
// killed when the test ends.
type Server struct {
	Dir string // working directory, which has the append-only files

	t      testing.TB
	binary string
	socket string
	args   []string
	cmd    *exec.Cmd
	exited chan struct{} // closed once cmd has ended
	output bytes.Buffer
}

// Durable has the settings with which the server syncs every write to disk before it answers.
var Durable = []string{"--appendonly", "yes", "--appendfsync", "always", "--no-appendfsync-on-rewrite", "no"}

// NewerEnv is an environment variable with the path of a newer redis-server, which Binaries returns
// too. Debian's version has no WAITAOF. 'make newer-redis' installs a newer one.
const NewerEnv = "NEWER_REDIS"

// Binaries returns the paths of the installed redis-server and, if NewerEnv is set, of the newer
// one.
func Binaries(t testing.TB) []string {
	t.Helper()
	binaries := []string{path(t)}
	if newer := os.Getenv(NewerEnv); newer != "" {
		binaries = append(binaries, newer)
	}
	return binaries
}

// Start starts the installed server with the given settings and returns once it answers.
func Start(t testing.TB, settings ...string) *Server {
	t.Helper()
	return StartBinary(t, path(t), settings...)
}

// StartBinary does what Start does with one of Binaries.
func StartBinary(t testing.TB, binary string, settings ...string) *Server {
	t.Helper()
	dir, err := os.MkdirTemp("", "redis") //nolint:usetesting // a socket's path has little room, which the name of a test may take up
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := &Server{t: t, binary: binary, Dir: dir, socket: filepath.Join(dir, "socket"), args: settings}
	t.Cleanup(s.Kill)
	s.Restart()
	return s
}

// URL returns the address for clients.
func (s *Server) URL() string { return "unix://" + s.socket }

// Restart starts the server again in its directory, after Kill. It returns once the server answers
// and has loaded its data.
func (s *Server) Restart() {
	s.t.Helper()
	if err := s.TryRestart(); err != nil {
		s.Kill()
		s.t.Fatalf("redis-server does not start: %v\n%s", err, s.output.String())
	}
}

// TryRestart does what Restart does, but returns an error if the server does not start.
func (s *Server) TryRestart() error {
	args := append([]string{"--port", "0", "--unixsocket", s.socket, "--dir", s.Dir, "--save", "", "--daemonize", "no"}, s.args...)
	s.cmd = exec.Command(s.binary, args...) //nolint:noctx // killed with the test
	s.cmd.Stdout, s.cmd.Stderr = &s.output, &s.output
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := s.cmd.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	s.exited = exited
	go func() {
		defer close(exited)
		_ = s.cmd.Wait()
	}()
	return s.await(30 * time.Second)
}

// await blocks until the server answers and has loaded its data. It returns an error if the server
// ends, or takes longer than patience.
func (s *Server) await(patience time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	c := s.Client()
	defer func() { _ = c.Close() }()
	for {
		err := c.Ping(ctx).Err()
		if err == nil {
			return nil
		}
		retry := time.NewTimer(10 * time.Millisecond)
		select {
		case <-retry.C:
		case <-s.exited:
			return errors.New("it ended")
		case <-ctx.Done():
			return err
		}
	}
}

// Client returns a client, which the caller must close.
func (s *Server) Client() *goredis.Client {
	return goredis.NewClient(&goredis.Options{Network: "unix", Addr: s.socket, MaxRetries: -1, DialerRetries: 1})
}

// Do runs a command and returns its result.
func (s *Server) Do(args ...any) any {
	s.t.Helper()
	c := s.Client()
	defer func() { _ = c.Close() }()
	answer, err := c.Do(context.Background(), args...).Result()
	if err != nil {
		s.t.Fatalf("redis: %v: %v", args, err)
	}
	return answer
}

// Kill kills the server with SIGKILL and waits until it has ended. It is idempotent.
func (s *Server) Kill() {
	if s.cmd == nil || s.exited == nil {
		return
	}
	_ = s.Signal()
	<-s.exited
	_ = os.Remove(s.socket)
}

// Signal sends SIGKILL to the server. Unlike the other methods it may be called at the same time as
// others.
func (s *Server) Signal() error { return s.cmd.Process.Kill() }

var installing sync.Mutex

// path returns the path of redis-server. It installs redis-server if that is missing and the test
// runs as root.
func path(t testing.TB) string {
	t.Helper()
	suite.Needs(t, "redis-server")
	installing.Lock()
	defer installing.Unlock()
	if found, err := exec.LookPath("redis-server"); err == nil {
		return found
	}
	if os.Geteuid() != 0 {
		t.Fatal("redis-server is not installed: run 'apt-get install redis-server'")
	}
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	for _, args := range [][]string{{"update"}, {"install", "-y", "--no-install-recommends", "redis-server"}} {
		cmd := exec.CommandContext(ctx, "apt-get", args...)
		// RUNLEVEL=1 keeps the package from starting a server as a service.
		cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive", "RUNLEVEL=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("redis-server is not installed, and apt-get %v fails: %v\n%s", args, err, out)
		}
	}
	found, err := exec.LookPath("redis-server")
	if err != nil {
		t.Fatal(err)
	}
	return found
}
