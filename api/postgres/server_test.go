package postgres_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"kalamlog.dev/kalam"
	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/test/fixture"
)

// testServer is an embedded server on free ports.
type testServer struct {
	*kalam.Server
	data string
}

// start starts an open server. settings alternates names and values.
func start(t testing.TB, settings ...string) *testServer {
	t.Helper()
	all := map[string]string{
		"server.data": t.TempDir(), "server.http": "127.0.0.1:0", "server.kafka": "", "server.postgres": "127.0.0.1:0",
		"s3.metadata_lookup": "false", "log.level": "error",
	}
	for pair := range slices.Chunk(settings, 2) {
		all[pair[0]] = pair[1]
	}
	s, err := kalam.Start(context.WithoutCancel(t.Context()), kalam.Options{Settings: all})
	noError(t, err)
	t.Cleanup(func() { noError(t, s.Close()) })
	return &testServer{s, all["server.data"]}
}

func (s *testServer) url() string {
	return fmt.Sprintf("host=127.0.0.1 port=%d dbname=kalam user=root sslmode=disable ", s.PostgresAddr().(*net.TCPAddr).Port)
}

// dial connects with keywords that replace those of url.
func (s *testServer) dial(t testing.TB, keywords string) (*pgx.Conn, error) {
	c, err := pgx.Connect(t.Context(), s.url()+keywords)
	if err == nil {
		t.Cleanup(func() { c.PgConn().Conn().Close() })
	}
	return c, err
}

func (s *testServer) connect(t testing.TB) *pgx.Conn { return s.connectAs(t, "root", "") }

func (s *testServer) connectAs(t testing.TB, user, password string) *pgx.Conn {
	t.Helper()
	c, err := s.dial(t, fmt.Sprintf("user='%s' password='%s'", user, password))
	noError(t, err)
	return c
}

func (s *testServer) refuses(t *testing.T, keywords, state string) {
	t.Helper()
	_, err := s.dial(t, keywords)
	hasState(t, err, state)
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mustExec(t testing.TB, c *pgx.Conn, sql string, args ...any) {
	t.Helper()
	if _, err := c.Exec(t.Context(), sql, args...); err != nil {
		t.Fatalf("%s: %v", sql, err)
	}
}

func failsWith(t *testing.T, c *pgx.Conn, sql, state string) {
	t.Helper()
	_, err := c.Exec(t.Context(), sql)
	hasState(t, err, state)
}

// firstValue returns the first value of a result, through the extended protocol.
func firstValue(t *testing.T, c *pgx.Conn, sql string) string {
	t.Helper()
	r := c.PgConn().ExecParams(t.Context(), sql, nil, nil, nil, nil).Read()
	if r.Err != nil || len(r.Rows) == 0 {
		t.Fatalf("%s: no rows: %v", sql, r.Err)
	}
	return string(r.Rows[0][0])
}

func returns(t *testing.T, c *pgx.Conn, sql, want string) {
	t.Helper()
	if got := firstValue(t, c, sql); got != want {
		t.Errorf("%s: got %q, want %q", sql, got, want)
	}
}

func sqlState(err error) string { return pgtest.SQLState(err) }

func hasState(t *testing.T, err error, state string) {
	t.Helper()
	if sqlState(err) != state {
		t.Errorf("got %v, want SQLSTATE %s", err, state)
	}
}

// endsWith waits until the server terminates a connection.
func endsWith(t *testing.T, c *pgx.Conn, state string) {
	t.Helper()
	hasState(t, c.PgConn().WaitForNotification(fixture.Within(t, fixture.Patience)), state)
}
