package postgrescompat

import (
	"bytes"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/process"
)

const password = "correct-horse-battery"

var (
	root, _      = filepath.Abs("../../..")
	quickTools   = root + "/.tools/postgres-clients"
	slowTools    = root + "/.cache/postgres-clients"
	applications = root + "/.cache/postgres-applications"
	python       = quickTools + "/bin/python"
)

func TestMain(m *testing.M) {
	defer fixture.RemoveBinary()
	m.Run()
}

// server is Kalam or PostgreSQL, with the user root and the empty database kalam.
type server struct {
	t       *testing.T
	port    string
	http    string // the URL of Kalam's HTTP API
	dir     string // the working directory of clients, a copy of testdata
	example string // the client's code block in the manual
	outcome *outcome
}

// outcome has the names of a client's steps.
type outcome struct{ passed, failed []string }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newServer(t *testing.T, address string) *server {
	_, port, err := net.SplitHostPort(address)
	must(t, err)
	s := &server{t: t, port: port, dir: t.TempDir(), outcome: &outcome{}}
	must(t, os.CopyFS(s.dir, os.DirFS("testdata")))
	must(t, os.Symlink(quickTools+"/node_modules", s.dir+"/node_modules"))
	return s
}

func startKalam(t *testing.T) *server { return startKalamWith(t) }

func startKalamWith(t *testing.T, env ...string) *server {
	p, err := process.Start(fixture.Within(t, fixture.Patience), process.Options{
		Binary: fixture.Binary(t), Data: t.TempDir(), Env: append(env, "KALAM_AUTH_ROOT_PASSWORD="+password),
	})
	must(t, err)
	t.Cleanup(func() {
		p.Kill()
		if strings.Contains(p.Output(), "panic") {
			t.Error(p.Output())
		}
	})
	s := newServer(t, p.Postgres)
	s.http = p.URL
	return s
}

// startPostgres forwards a TCP port to the server, because JDBC does not support Unix sockets.
func startPostgres(t *testing.T) *server {
	pg := pgtest.Start(t)
	admin := pg.Connect(t)
	admin.MustExec("CREATE USER root SUPERUSER")
	admin.MustExec("CREATE DATABASE kalam OWNER root")
	config, err := pgconn.ParseConfig(pg.URL())
	must(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	forward := func(to, from net.Conn) {
		io.Copy(to, from)
		to.Close()
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			backend, err := net.Dial(pgconn.NetworkAddress(config.Host, config.Port))
			if err != nil {
				client.Close()
				continue
			}
			go forward(client, backend)
			go forward(backend, client)
		}
	}()
	return newServer(t, listener.Addr().String())
}

func (s *server) url() string {
	return "postgresql://root:" + password + "@127.0.0.1:" + s.port + "/kalam"
}

// step runs a part of a client's test and records it for the matrix.
func (s *server) step(name string, test func(*server)) {
	list := &s.outcome.failed
	if s.t.Run(name, func(t *testing.T) {
		inner := *s
		inner.t = t
		test(&inner)
	}) {
		list = &s.outcome.passed
	}
	*list = append(*list, name)
}

// run runs a client, which must succeed, and returns its standard output.
func (s *server) run(program string, args ...string) string {
	s.t.Helper()
	c := exec.CommandContext(fixture.Within(s.t, 2*fixture.Patience), program, args...)
	c.Env = append(slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "PG") }),
		"PGHOST=127.0.0.1", "PGPORT="+s.port, "PGUSER=root", "PGPASSWORD="+password, "PGDATABASE=kalam", "PGGSSENCMODE=disable",
		"DATABASE_URL="+s.url(), "HOME="+s.dir, "TZ=UTC", "LC_ALL=C.UTF-8", "DO_NOT_TRACK=1")
	var stderr bytes.Buffer
	c.Dir, c.Stderr = s.dir, &stderr
	out, err := c.Output()
	if err != nil {
		s.t.Fatalf("%s %q: %v\n%s%s", program, args, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// application runs a program that reports its own steps.
func (s *server) application(program string, args ...string) {
	s.t.Helper()
	out := s.run(program, args...)
	steps := regexp.MustCompile(`(?ms)(.*?)^(ok|failed): (.+?)$`).FindAllStringSubmatch(out, -1)
	if len(steps) == 0 {
		s.t.Fatalf("no step was reported:\n%s", out)
	}
	for _, m := range steps {
		s.step(m[3], func(s *server) {
			if m[2] != "ok" {
				s.t.Error(m[1])
			}
		})
	}
}

// write creates a file in the working directory and returns its name.
func (s *server) write(name, text string) string {
	must(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	return name
}

func (s *server) psql(script string) string {
	s.t.Helper()
	return s.run("psql", "-XAtqb", "-v", "ON_ERROR_STOP=1", "-f", s.write("script.sql", script))
}

func (s *server) equal(got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}
