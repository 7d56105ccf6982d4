package postgres_test

import (
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"kalamlog.dev/kalam/internal/net/certificate"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

func TestAuthentication(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t)
	root := s.connectAs(t, "postgres", "") // any name is root until there are users
	mustExec(t, root, "CREATE TABLE secret (id int PRIMARY KEY)")
	mustExec(t, root, "CREATE USER ann PASSWORD 'a long password'")
	for _, user := range []string{"ann", "postgres", "token", "anonymous"} {
		s.refuses(t, "password=wrong user="+user, "28P01")
	}
	ann := s.connectAs(t, "ann", "a long password")
	failsWith(t, ann, "SELECT * FROM secret", "42P01")
	mustExec(t, root, "GRANT SELECT ON secret TO ann")
	returns(t, ann, "SELECT count(*) FROM secret", "0")
	failsWith(t, ann, "DELETE FROM secret", "42501")
	mustExec(t, root, "REVOKE SELECT ON secret FROM ann")
	failsWith(t, ann, "SELECT count(*) FROM secret", "42P01")

	byToken := s.connectAs(t, "token", firstValue(t, root, "CREATE TOKEN 'ci' FOR ann"))
	returns(t, byToken, "SELECT current_user", "ann")
	mustExec(t, root, "ALTER USER ann VALID UNTIL '2001-01-01'")
	endsWith(t, ann, "28000")
	endsWith(t, byToken, "28000")

	mustExec(t, root, "ALTER USER root PASSWORD 'another password'")
	failsWith(t, root, "SELECT 1", "28000")
	s.refuses(t, "password=wrong", "28P01")
	returns(t, s.connectAs(t, "root", "another password"), "SELECT 1", "1")
	for range 100 {
		if _, err := s.dial(t, "password=wrong"); sqlState(err) == "53300" {
			return
		}
	}
	t.Error("guesses are not limited")
}

func TestStartupParameters(t *testing.T) {
	t.Parallel()
	s := start(t)
	c, err := s.dial(t, `max_protocol_version=3.2 sslmode=prefer statement_timeout=70s options='-c application_name=a\\ b --lock-timeout=5s -cstatement_timeout=90s'`)
	noError(t, err)
	mustExec(t, c, "RESET ALL")
	returns(t, c, "SHOW application_name", "a b")
	returns(t, c, "SHOW lock_timeout", "5s")
	returns(t, c, "SHOW statement_timeout", "70s")
	for keywords, state := range map[string]string{"dbname=other": "3D000", "options=-x": "42601", "nonsense=1": "42704", "replication=database": "0A000"} {
		s.refuses(t, keywords, state)
	}
}

func TestTLS(t *testing.T) {
	t.Parallel()
	pair, err := certificate.NewAuthority("test", time.Hour)
	noError(t, err)
	file := filepath.Join(t.TempDir(), "pair.pem")
	noError(t, os.WriteFile(file, slices.Concat(pair.Cert, pair.Key), 0o600))
	s := start(t, "tls.cert", file, "tls.key", file, "auth.root_password", "secret")
	s.refuses(t, "password=secret", "28000")
	for _, how := range []string{"postgres", "direct"} {
		c, err := s.dial(t, "password=secret sslmode=require sslnegotiation="+how)
		noError(t, err)
		returns(t, c, "SELECT 1", "1")
	}
}

func TestSilentClientIsDisconnected(t *testing.T) {
	t.Parallel()
	c, err := net.Dial("tcp", start(t, "limits.client_timeout", "50ms").PostgresAddr().String())
	noError(t, err)
	defer c.Close()
	c.SetDeadline(time.Now().Add(fixture.Patience))
	_, err = io.ReadAll(c)
	noError(t, err)
}

func TestConnectionLimits(t *testing.T) {
	t.Parallel()
	s := start(t, "limits.connections", "3", "limits.body", "64KiB")
	root := s.connect(t)
	mustExec(t, root, "CREATE USER ann PASSWORD 'a long password'")
	mustExec(t, root, "ALTER USER ann SET (connections = 1, body = '2KiB')")
	ann := s.connectAs(t, "ann", "a long password")
	s.refuses(t, "user=ann password='a long password'", "53300")
	s.connect(t)
	s.refuses(t, "", "53300")

	long := "SELECT 1;" + strings.Repeat(" ", 40<<10)
	failsWith(t, ann, long, "54000")
	failsWith(t, root, long+long, "54000")
	returns(t, root, long, "1")
	mustExec(t, root, "ALTER USER ann SET (statement = '50ms')")
	failsWith(t, ann, "SELECT pg_sleep(1000)", "57014")

	var binds strings.Builder
	for i := range 300 {
		fmt.Fprintf(&binds, " | bind p%d -", i)
	}
	if got := exchange(t, root.PgConn(), "> parse - SELECT 1"+binds.String()); !strings.HasSuffix(got, "Bind; ERROR 54000; I") {
		t.Errorf("300 portals: %s", got)
	}
}
