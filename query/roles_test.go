package query

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/credential"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// secret returns what system.credentials has under a name, which no statement can read.
func (s *stack) secret(kind credential.Kind, name string) string {
	s.Helper()
	v, err := s.state.View()
	s.must(err)
	defer v.Close()
	key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(string(kind)), datum.TextOf(name)})
	s.must(err)
	row, err := v.Row(v.Catalog().TableByID(catalog.SystemCredentials), 0, key)
	if problem.Is(err, problem.KeyNotFound) {
		return ""
	}
	s.must(err)
	return row.Row.Column(2).Str()
}

// signIn returns the caller that a user is who signs in with a password, with the rights of now.
func (s *stack) signIn(name string, login identity.Login) identity.Caller {
	s.Helper()
	c, err := s.state.Catalog().Rights().Caller(name, login, clock.Micros(fixedClock{}))
	s.must(err)
	return c
}

// runAs runs statements as a caller and returns the last result.
func (s *stack) runAs(c identity.Caller, sql string) (reply, error) {
	var got collect
	err := s.Run(identity.NewContext(s.Context(), c), Request{SQL: sql}, &got)
	if len(got.results) == 0 {
		return reply{}, err
	}
	return got.results[len(got.results)-1], err
}

func TestPasswordsAreStoredAsHashes(t *testing.T) {
	s := openStack(t)
	const word = "xyzzy-plugh"
	s.must(s.Run(as("root"), Request{SQL: "CREATE USER ann PASSWORD '" + word + "'", IdempotencyKey: "k"}, &collect{}))
	if hash := s.secret(credential.Password, "ann"); !credential.CheckPassword(hash, word) {
		t.Errorf("%q is not the hash of the password", hash)
	}
	s.exec("ALTER USER ann PASSWORD $1", datum.TextOf(word+"2"))
	if hash := s.secret(credential.Password, "ann"); !credential.CheckPassword(hash, word+"2") {
		t.Errorf("%q is not the hash of the second password", hash)
	}
	hash := credential.HashPassword(word)
	s.exec("ALTER USER ann PASSWORD '" + hash + "'; ALTER USER root PASSWORD '" + word + "'; EXECUTE AS USER 'ann' (ALTER USER ann PASSWORD '" + word + "'; SELECT 1)")
	if !credential.CheckPassword(s.secret(credential.Password, "root"), word) {
		t.Error("root has another password")
	}
	s.exec("ALTER USER ann PASSWORD '" + hash + "'")
	if got := s.secret(credential.Password, "ann"); got != hash {
		t.Errorf("the hash %q is stored as %q", hash, got)
	}
	err := filepath.WalkDir(s.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		if bytes.Contains(data, []byte(word)) {
			t.Errorf("%s has the password", path)
		}
		return err
	})
	s.must(err)
	if got := s.secret(credential.SCRAM, "ann"); got != "" {
		t.Errorf("the hash is stored with verifiers of another password: %q", got)
	}
	s.exec("ALTER USER ann PASSWORD '" + word + "'")
	stored := credential.Stored{Hash: s.secret(credential.Password, "ann"), Verifiers: s.secret(credential.SCRAM, "ann")}
	if len(stored.For(credential.SCRAMSHA256)) != 1 || len(stored.For(credential.SCRAMSHA512)) != 1 {
		t.Errorf("the password has the verifiers %q", stored.Verifiers)
	}
	s.exec("DROP USER ann")
	if got := s.secret(credential.Password, "ann") + s.secret(credential.SCRAM, "ann"); got != "" {
		t.Errorf("the password of a dropped user is still there: %q", got)
	}
	for _, sql := range []string{"SELECT * FROM system.credentials", "SELECT * FROM kalam._kalam.table_19", "DESCRIBE system.credentials"} {
		if got, err := s.run(sql); err == nil {
			t.Errorf("%s gives %v", sql, got)
		}
	}
}

func TestTokensOfUsers(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE USER ann; CREATE USER bob; CREATE SCHEMA app")
	ann := s.signIn("ann", identity.Login{})
	made, err := s.runAs(ann, "CREATE TOKEN 'ci' WITH (schemas = 'app, default', privileges = 'select, subscribe', expires = '30 days')")
	s.must(err)
	text, id := made.rows[0][0], made.rows[0][1]
	gotID, secret, ok := credential.SplitToken(text)
	if !ok || gotID != id || !credential.CheckSecret(s.secret(credential.Token, id), secret) {
		t.Errorf("%q is no token that fits %q", text, s.secret(credential.Token, id))
	}
	want := id + ` | ann | ci | {"schemas":["app","default"],"access":68} | 2026-03-01 12:00:00+00 | 2026-03-31 12:00:00+00` + "\n"
	if got := s.exec("SELECT * FROM system.tokens").lines(); got != want {
		t.Errorf("the token is\n%snot\n%s", got, want)
	}
	// A token is no way to get one that may more or lasts longer, nor is acting for a user.
	for _, login := range []identity.Login{{Token: id}, {Token: id, Scope: &identity.Scope{}}, {Foreign: true}} {
		c := ann
		c.Login = login
		want := problem.Forbidden
		if login.Foreign { // its token may not name a user of this server at all
			want = problem.Unauthorized
		}
		if _, err := s.runAs(c, "CREATE TOKEN"); !problem.Is(err, want) {
			t.Errorf("with %+v: %v", login, err)
		}
		if _, err := s.runAs(c, "ALTER USER ann PASSWORD 'x'"); !problem.Is(err, want) {
			t.Errorf("with %+v: %v", login, err)
		}
	}
	if _, err := s.runAs(s.signIn("bob", identity.Login{}), "DROP TOKEN '"+id+"'"); !problem.Is(err, problem.UnknownToken) {
		t.Errorf("bob drops the token of ann: %v", err)
	}
	_, err = s.runAs(ann, "DROP TOKEN '"+id+"'")
	s.must(err)
	if s.secret(credential.Token, id) != "" || s.state.Catalog().Rights().Token(id) != nil {
		t.Error("the token is still there")
	}
	for range 100 {
		s.exec("CREATE TOKEN FOR bob")
	}
	if _, err := s.run("CREATE TOKEN FOR bob"); !problem.Is(err, problem.Unsupported) {
		t.Errorf("bob gets a token too many: %v", err)
	}
	s.exec("DROP USER bob")
	if n := len(s.state.Catalog().Rights().Tokens()); n != 0 {
		t.Errorf("%d tokens are left of a dropped user", n)
	}
}

// TestServicesActForUsers makes sure that EXECUTE AS never gives more than the user has, nor more
// than the service's own token allows.
func TestServicesActForUsers(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE USER svc; CREATE USER ann; CREATE USER boss SUPERUSER; CREATE USER eye BYPASSRLS; CREATE SCHEMA app; CREATE SCHEMA other")
	s.exec("CREATE TABLE app.t (id INT PRIMARY KEY); CREATE TABLE other.t (id INT PRIMARY KEY); GRANT CREATE ON SCHEMA app TO ann; GRANT CREATE ON SCHEMA other TO ann")
	if _, err := s.runAs(s.signIn("svc", identity.Login{}), "EXECUTE AS USER 'ann' (SELECT 1)"); !problem.Is(err, problem.Forbidden) {
		t.Errorf("without the role: %v", err)
	}
	s.exec("GRANT impersonator TO svc")
	svc := s.signIn("svc", identity.Login{})
	limited := s.signIn("svc", identity.Login{Scope: &identity.Scope{Schemas: []string{"app"}}})
	for _, c := range []struct {
		by   identity.Caller
		sql  string
		want problem.Code
	}{
		{svc, "EXECUTE AS USER 'ann' (CREATE TABLE app.a (id INT PRIMARY KEY))", ""},
		{svc, "EXECUTE AS USER 'ann' (DROP TABLE app.t)", problem.Forbidden},
		{svc, "EXECUTE AS USER 'ann' (ALTER USER ann PASSWORD 'x')", problem.Forbidden},
		{svc, "EXECUTE AS USER 'ann' (CREATE TOKEN)", problem.Forbidden},
		{svc, "EXECUTE AS USER 'ann' (EXECUTE AS USER 'bob' (SELECT 1))", problem.Forbidden},
		{svc, "EXECUTE AS USER 'boss' (SELECT 1)", problem.Forbidden},
		{svc, "EXECUTE AS USER 'root' (SELECT 1)", problem.Forbidden},
		{svc, "EXECUTE AS USER 'eye' (SELECT 1)", problem.Forbidden},
		{svc, "EXECUTE AS USER 'visitor' (CREATE TABLE app.b (id INT PRIMARY KEY))", problem.Forbidden},
		{limited, "EXECUTE AS USER 'ann' (CREATE TABLE app.c (id INT PRIMARY KEY))", ""},
		{limited, "EXECUTE AS USER 'ann' (CREATE TABLE other.c (id INT PRIMARY KEY))", problem.Forbidden},
		{identity.Root, "EXECUTE AS USER 'boss' (CREATE SCHEMA more)", ""},
		{identity.Root, "EXECUTE AS USER 'ann' (CREATE SCHEMA evenmore)", problem.Forbidden},
	} {
		if _, err := s.runAs(c.by, c.sql); c.want == "" && err != nil || c.want != "" && !problem.Is(err, c.want) {
			t.Errorf("%s: %s: %v", c.by.Name, c.sql, err)
		}
	}
}

// TestConcurrentGrants grants and revokes at the same time: nothing is lost, and no statement fails
// for the others.
func TestConcurrentGrants(t *testing.T) {
	s := openStack(t)
	s.exec("CREATE ROLE r; CREATE SCHEMA app")
	rights := []string{"SELECT", "INSERT", "UPDATE", "DELETE", "SUBSCRIBE", "CONSUME", "PRODUCE", "FLUSH"}
	var wg sync.WaitGroup
	for _, right := range rights {
		wg.Go(func() {
			for range 5 {
				for _, sql := range []string{"GRANT %s ON SCHEMA app TO r", "REVOKE %s ON SCHEMA app FROM r", "GRANT %s ON SCHEMA app TO r"} {
					if _, err := s.run(fmt.Sprintf(sql, right)); err != nil {
						t.Error(err)
					}
				}
			}
		})
	}
	wg.Wait()
	if got := s.exec("SELECT privileges FROM system.grants WHERE role = 'r'").lines(); got != strings.Join(rights, ", ")+"\n" {
		t.Errorf("r has %s", got)
	}
}

// TestViewsReadNoMoreThanTheirMakers makes views that would read with the rights of somebody who may
// more: by replacing one of an administrator's, and with a limited token.
func TestViewsReadNoMoreThanTheirMakers(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE USER kim; CREATE USER boss SUPERUSER; CREATE USER ann; CREATE TOKEN FOR ann; CREATE SCHEMA app;
		CREATE VIEW app.v AS SELECT 1 AS id; ALTER SCHEMA app OWNER TO kim`)
	kim := s.signIn("kim", identity.Login{})
	limited := s.signIn("boss", identity.Login{Scope: &identity.Scope{Schemas: []string{"app"}}})
	for _, c := range []struct {
		by  identity.Caller
		sql string
	}{
		{kim, "CREATE OR REPLACE VIEW app.v AS SELECT id FROM system.tokens"},
		{kim, "CREATE OR REPLACE VIEW app.v AS SELECT 2 AS id"},
		{limited, "CREATE VIEW app.w AS SELECT id FROM system.tokens"},
		{limited, "CREATE VIEW app.w AS SELECT 1 AS id"},
		{limited, "ALTER VIEW app.v OWNER TO boss"},
	} {
		if _, err := s.runAs(c.by, c.sql); !problem.Is(err, problem.Forbidden) {
			t.Errorf("%s: %s: %v", c.by.Name, c.sql, err)
		}
	}
	got, err := s.runAs(kim, "ALTER VIEW app.v OWNER TO CURRENT_USER; CREATE OR REPLACE VIEW app.v AS SELECT id FROM system.tokens; SELECT * FROM app.v")
	if err != nil || len(got.rows) != 0 {
		t.Errorf("kim reads %v, %v", got.rows, err)
	}
	s.exec("CREATE OR REPLACE VIEW app.v AS SELECT 3 AS id") // administrators replace what they like
}

// TestWhoHasNotSignedInKeepsNothing has somebody from the street try to get a way back in.
func TestWhoHasNotSignedInKeepsNothing(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE USER anonymous")
	for _, sql := range []string{"ALTER USER anonymous PASSWORD 'x'", "ALTER USER CURRENT_USER PASSWORD 'x'", "CREATE TOKEN", "CREATE TOKEN FOR anonymous"} {
		if _, err := s.runAs(s.signIn("anonymous", identity.Login{}), sql); !problem.Is(err, problem.Forbidden) {
			t.Errorf("%s: %v", sql, err)
		}
	}
}

// TestDroppedUsersLeaveNothing makes sure that the next user of a name does not get what the last one
// had.
func TestDroppedUsersLeaveNothing(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE USER ann; CREATE USER \"o'neil\"; CREATE TABLE notes (id INT PRIMARY KEY, body TEXT) WITH (type = 'user')")
	s.exec("EXECUTE AS USER 'ann' (INSERT INTO notes VALUES (1, 'secret')); EXECUTE AS USER 'o''neil' (INSERT INTO notes VALUES (2, 'secret'))")
	_, err := s.run("DROP USER ann")
	if p := problem.As(err); p == nil || p.Code != problem.DependentObjects || !strings.Contains(p.Message, "it has rows in default.notes") {
		t.Fatalf("ann is dropped: %v", err)
	}
	_, err = s.run("DROP USER \"o'neil\"")
	purge, _, ok := strings.Cut(problem.As(err).Hint, " removes them")
	if !ok {
		t.Fatalf("the hint is %q", problem.As(err).Hint)
	}
	s.exec(purge + "; DROP USER \"o'neil\"")
	if got := s.exec("SELECT id FROM notes").lines(); got != "1\n" {
		t.Errorf("the rows of others are\n%s", got)
	}
}

func TestRefusalNamesTheLimitOfAToken(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE USER ann; CREATE SCHEMA app; CREATE TABLE t (id INT PRIMARY KEY); GRANT ALL ON t TO ann")
	for _, options := range []string{"schemas = 'app'", "privileges = 'insert'"} {
		id := s.exec("CREATE TOKEN FOR ann WITH (" + options + ")").rows[0][1]
		ann := s.signIn("ann", identity.Login{Token: id, Scope: &s.state.Catalog().Rights().Token(id).Scope})
		if _, err := s.runAs(ann, "SELECT * FROM t"); err == nil || !strings.Contains(problem.As(err).Hint, "token") {
			t.Errorf("%s: %+v", options, problem.As(err))
		}
	}
}
