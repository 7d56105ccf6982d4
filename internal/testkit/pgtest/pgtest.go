// Package pgtest starts a real PostgreSQL server, the reference of differential tests.
//
//	pg := pgtest.Start(t).Connect(t)
//	pg.MustExec("CREATE TABLE t (id INT)")
//	result, err := pg.Exec("SELECT id + $1 FROM t", "1") // pgtest.SQLState(err) is its error code
//
// Starting a server takes about a second, so a test starts one and uses it for all of its cases.
// 'make test-all' installs PostgreSQL. In 'make test', Start skips the test.
package pgtest

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/suite"
)

// startTimeout bounds the initialization and the start of a server on a busy machine.
const startTimeout = 3 * time.Minute

// Server is a PostgreSQL server in a temporary directory. It listens on a Unix socket, uses
// UTF-8, the collation C and the time zone UTC, and stops when the test ends.
type Server struct {
	bin  string // the directory of the programs; empty for the default installation
	dir  string
	port string // on the loopback interface, for a durable server
	stop func()

	keep     bool     // Stop leaves dir
	settings []string // name=value
}

// Start starts a server and returns when it accepts connections.
func Start(t testing.TB) *Server {
	t.Helper()
	return start(t, false)
}

// StartPublisher starts a server for logical replication.
func StartPublisher(t testing.TB) *Server {
	t.Helper()
	return StartPublisherFrom(t, "")
}

// StartPublisherFrom is like StartPublisher for the installation whose programs are in the directory
// bin, or for the default one if bin is empty. Settings have the form name=value.
func StartPublisherFrom(t testing.TB, bin string, settings ...string) *Server {
	t.Helper()
	suite.Needs(t, "PostgreSQL")
	s := &Server{bin: bin, stop: func() {}, settings: append([]string{"wal_level=logical"}, settings...)}
	if err := s.launch(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

// Crash ends all processes of the server at once, and starts it again.
func (s *Server) Crash(t testing.TB) {
	t.Helper()
	s.stop()
	if err := s.start(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// Snapshot copies the files of the server, which it stops for that time. restore returns the server to them.
func (s *Server) Snapshot(t testing.TB) (restore func()) {
	t.Helper()
	offline := func(script string) {
		s.stop()
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
		cmd.Dir = s.dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		if err := s.start(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	offline("cp -a data snapshot")
	return func() { offline("rm -r data && mv snapshot data") }
}

// Program returns the path of one of PostgreSQL's programs, such as pgbench.
func Program(t testing.TB, name string) string {
	t.Helper()
	dir, err := programs()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(dir, name)
}

// StartDurable starts a server for benchmarks, which syncs its log and is reached over TCP.
func StartDurable(t testing.TB) *Server {
	t.Helper()
	return start(t, true)
}

func start(t testing.TB, durable bool) *Server {
	t.Helper()
	suite.Needs(t, "PostgreSQL")
	s, err := Launch(t.Context(), durable)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Stop)
	return s
}

// Launch starts a server outside a test. The caller must stop it.
func Launch(ctx context.Context, durable bool, settings ...string) (s *Server, err error) {
	s = &Server{stop: func() {}, settings: settings}
	if durable {
		if s.port, err = freePort(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.launch(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// launch starts the server in a new temporary directory.
func (s *Server) launch(ctx context.Context) (err error) {
	if s.dir, err = os.MkdirTemp("", "pg"); err != nil { // the path of a socket must be short
		return err
	}
	if err := s.start(ctx); err != nil {
		s.Stop()
		return fmt.Errorf("start PostgreSQL: %w", err)
	}
	return nil
}

// LaunchIn starts a durable server in an existing directory with an absolute path, and with settings
// of the form name=value. It reuses the data that an earlier server has left there.
func LaunchIn(ctx context.Context, dir string, settings ...string) (s *Server, err error) {
	s = &Server{dir: dir, keep: true, settings: append(settings, "unix_socket_directories="), stop: func() {}}
	if s.port, err = freePort(ctx); err != nil {
		return nil, err
	}
	if err := s.start(ctx); err != nil {
		s.Stop()
		return nil, fmt.Errorf("start PostgreSQL: %w", err)
	}
	return s, nil
}

func freePort(ctx context.Context) (string, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", err
	}
	defer l.Close()
	_, port, err := net.SplitHostPort(l.Addr().String())
	return port, err
}

// Stop ends the server and removes its data, unless LaunchIn has started it.
func (s *Server) Stop() {
	s.stop()
	if !s.keep {
		_ = os.RemoveAll(s.dir)
	}
}

func (s *Server) start(ctx context.Context) error {
	bin, err := s.programs()
	if err != nil {
		return err
	}
	account, err := s.account()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	data := filepath.Join(s.dir, "data")
	initdb := exec.CommandContext(ctx, filepath.Join(bin, "initdb"), "-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync")
	initdb.Dir, initdb.SysProcAttr = s.dir, &syscall.SysProcAttr{Credential: account}
	if _, err := os.Stat(data); err != nil {
		if out, err := initdb.CombinedOutput(); err != nil {
			return fmt.Errorf("initdb: %w\n%s", err, out)
		}
	}

	var output bytes.Buffer
	server := exec.Command(filepath.Join(bin, "postgres"), "-D", data, "-k", s.dir, "-h", "", "-F", //nolint:noctx // it runs until the test ends
		"-c", "timezone=UTC", "-c", "jit=off", "-c", "autovacuum=off", "-c", "shared_buffers=32MB", "-c", "log_min_messages=fatal")
	if s.port != "" {
		server.Args = append(server.Args, "-h", "127.0.0.1", "-p", s.port, "-c", "fsync=on", "-c", "shared_buffers=128MB")
	}
	for _, setting := range s.settings {
		server.Args = append(server.Args, "-c", setting)
	}
	server.Dir, server.Stdout, server.Stderr = s.dir, &output, &output
	server.SysProcAttr = &syscall.SysProcAttr{Credential: account, Pdeathsig: syscall.SIGQUIT}
	if err := server.Start(); err != nil {
		return err
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = server.Wait()
	}()
	s.stop = func() {
		_ = server.Process.Signal(syscall.SIGQUIT) // immediate shutdown, which ends the backends too
		<-exited
	}
	for {
		conn, err := pgconn.Connect(ctx, s.URL())
		if err == nil {
			return conn.Close(ctx)
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-exited:
			return fmt.Errorf("the server has exited:\n%s", output.String())
		case <-ctx.Done():
			return err
		}
	}
}

// URL returns the connection string of the superuser.
func (s *Server) URL() string {
	if s.port != "" {
		return "host=127.0.0.1 port=" + s.port + " user=postgres dbname=postgres sslmode=disable"
	}
	return "host=" + s.dir + " port=5432 user=postgres dbname=postgres sslmode=disable"
}

// account returns the account that runs the server and makes it the owner of the directory. It is
// nil unless the test runs as root, which PostgreSQL refuses.
func (s *Server) account() (*syscall.Credential, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	nobody, err := user.Lookup("nobody")
	if err != nil {
		return nil, err
	}
	uid, err := strconv.Atoi(nobody.Uid)
	if err != nil {
		return nil, err
	}
	gid, err := strconv.Atoi(nobody.Gid)
	if err != nil {
		return nil, err
	}
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, os.Chown(s.dir, uid, gid)
}

func (s *Server) programs() (string, error) {
	if s.bin != "" {
		return s.bin, nil
	}
	return programs()
}

// programs returns the directory of the default installation's programs. Debian keeps them off
// the PATH.
func programs() (string, error) {
	if found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); len(found) > 0 {
		return filepath.Dir(found[len(found)-1]), nil
	}
	found, err := exec.LookPath("initdb")
	if err != nil {
		return "", fmt.Errorf("PostgreSQL is not installed, run 'make postgres': %w", err)
	}
	return filepath.Dir(found), nil
}
