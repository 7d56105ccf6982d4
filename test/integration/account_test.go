package integration

import (
	"encoding/json"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// accountFlags uses the flags of kalam user and kalam token on s, which has the user ann.
func accountFlags(s *served) map[string]flagCase {
	cases := map[string]flagCase{}
	for verb, want := range map[string]string{
		"user add bob": "(0 rows", "user password ann": "(0 rows", "user drop nobody": `role "nobody" does not exist`, "user list": "ann",
		"token create": "kalam_", "token revoke none": `token "none" does not exist`, "token list": "owner", "token rotate-key": "(0 rows",
	} {
		args := strings.Fields(verb)
		name := "kalam " + args[0] + " " + args[1]
		with := func(more ...string) []string { return append(strings.Fields(verb), more...) }
		cases[name+" --url"] = flagCase{with("--url", s.url), want}
		cases[name+" --ca"] = flagCase{with("--url", s.url, "--ca", "none.pem"), "none.pem: no such file"}
		cases[name+" --user"] = flagCase{with("--url", s.as("ann:x"), "--user", "eve"), "the password is wrong"}
	}
	cases["kalam token rotate-key --revoke"] = flagCase{[]string{"token", "rotate-key", "--url", s.url, "--revoke"}, "(0 rows"}
	for flag, want := range map[string]string{"for": `"none"`, "schemas": `"none"`, "privileges": `"none"`, "limits": `"none"`, "expires": `none`} {
		cases["kalam token create --"+flag] = flagCase{[]string{"token", "create", "--url", s.url, "--" + flag, "none"}, want}
	}
	return cases
}

// TestAccounts lets a user sign in by a password, which is all digits, and by a token, until each of
// them ends.
func TestAccounts(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Auth.RootPassword = "secret"
	s := start(t, c)
	done := func(stdin string, args ...string) string {
		t.Helper()
		out, errs, code := command(t, stdin, args...)
		if code != 0 {
			t.Errorf("kalam %q: exit code %d, %s%s", args, code, out, errs)
		}
		return out
	}
	root := s.as("root:secret")
	done("123\n", "user", "add", `o"Neil`, "--url", root)
	s.want(done("", "user", "list", "--url", root), `o"Neil`)
	neil := s.as("o%22Neil:123")
	token := regexp.MustCompile(`kalam_(\w+?)_\w+`).FindStringSubmatch(done("", "token", "create", "it's mine", "--expires", "1 day", "--url", neil))
	if token == nil {
		t.Fatal("no token was made")
	}
	me := func(authorization string) string {
		return s.body("GET", "/v1/auth/me", "", "Authorization", authorization)
	}
	s.want(me("Bearer "+token[0]), `"user":"o\"Neil"`)
	s.want(done("", "token", "list", "--url", neil), "it's mine")
	done("", "token", "revoke", token[1], "--url", neil)
	s.want(me("Bearer "+token[0]), "the token is wrong or was revoked")
	done("other\r\n", "user", "password", `o"Neil`, "--url", root)
	s.want(me(basic(`o"Neil`, "123")), "the user or the password is wrong")
	s.want(me(basic(`o"Neil`, "other")), `"user":"o\"Neil"`)
	done("", "user", "drop", `o"Neil`, "--url", root)
	s.want(me(basic(`o"Neil`, "other")), "the user or the password is wrong")
	if _, errs, code := command(t, "", "user", "add", "eve", "--url", root); code != 1 || !strings.Contains(errs, "the password is empty") {
		t.Errorf("without a password: exit code %d, %s", code, errs)
	}
	audited := func() string { return done("", "sql", "--url", root, "-c", `SELECT detail FROM system.audit_log`) }
	s.want(audited(), `CREATE USER "o""Neil" PASSWORD $1`)
	s.until("the audit log has the first refusal", func() bool { return strings.Contains(audited(), "the token is wrong or was revoked") })
	s.stop()
}

// TestTokenKey signs tokens before and after the server's key changes, and then revokes them, also
// for a live query that is open.
func TestTokenKey(t *testing.T) {
	t.Parallel()
	c := testConfig(filepath.Join(t.TempDir(), "data"))
	c.Auth.RootPassword = "secret"
	s := start(t, c)
	rotate := func(args ...string) {
		t.Helper()
		if _, errs, code := command(t, "", append([]string{"token", "rotate-key", "--url", s.as("root:secret")}, args...)...); code != 0 {
			t.Errorf("exit code %d, %s", code, errs)
		}
	}
	mint := func() string {
		t.Helper()
		var token wire.TokenReply
		reply := s.body(http.MethodPost, "/v1/auth/token", `{"user": "u17"}`, "Authorization", basic("root", "secret"))
		if err := json.Unmarshal([]byte(reply), &token); err != nil || token.Token == "" {
			t.Fatalf("%s: %v", reply, err)
		}
		return "Bearer " + token.Token
	}
	me := func(token string) string { return s.body(http.MethodGet, "/v1/auth/me", "", "Authorization", token) }
	first := mint()
	rotate()
	second := mint()
	rotate()
	s.stop()
	s = start(t, c)
	s.want(me(first), `"user":"u17"`)
	s.want(me(second), `"user":"u17"`)

	if _, errs, code := command(t, "", "sql", "--url", s.as("root:secret"), "-c", "CREATE TABLE t (id BIGINT PRIMARY KEY); GRANT SUBSCRIBE ON t TO authenticated"); code != 0 {
		t.Fatal(errs)
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+"/v1/subscribe?sql=SELECT+*+FROM+t", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", second)
	live, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer live.Body.Close()
	rotate("--revoke")
	s.want(me(first), "the token is not one of this server")
	s.want(me(second), "the token is not one of this server")
	s.want(me(mint()), `"user":"u17"`)
	if events, err := io.ReadAll(live.Body); err != nil || !strings.Contains(string(events), "the token was revoked") {
		t.Errorf("the live query ends with %s, %v", events, err)
	}
	s.stop()
}

// TestRepeatedAccounts repeats statements with their idempotency keys, as they were and with another
// password.
func TestRepeatedAccounts(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := start(t, testConfig(t.TempDir()))
	send := func(key, sql string, params ...any) string {
		t.Helper()
		body, err := json.Marshal(map[string]any{"sql": sql, "params": params})
		if err != nil {
			t.Fatal(err)
		}
		return s.body(http.MethodPost, "/v1/sql", string(body), "Idempotency-Key", key)
	}
	for i, c := range []struct {
		key, sql string
		params   []any
		want     string
	}{
		{"a", `CREATE USER ann PASSWORD 'first'`, nil, `"results"`},
		{"a", `CREATE USER ann PASSWORD 'first'`, nil, `"results"`},
		{"a", `CREATE USER ann PASSWORD 'other'`, nil, "idempotency_mismatch"},
		{"b", `CREATE USER ann PASSWORD 'first'`, nil, "duplicate_role"},
		{"c", `ALTER USER ann PASSWORD $1`, []any{"second"}, `"results"`},
		{"c", `ALTER USER ann PASSWORD $1`, []any{"second"}, `"results"`},
		{"c", `ALTER USER ann PASSWORD $1`, []any{"third"}, "idempotency_mismatch"},
		{"d", `CREATE TOKEN 'ci' FOR ann`, nil, "kalam_"},
		{"d", `CREATE TOKEN 'ci' FOR ann`, nil, "shown only once"},
		{"d", `CREATE TOKEN 'cd' FOR ann`, nil, "idempotency_mismatch"},
		{"e", `CREATE ROLE staff; GRANT staff TO ann`, nil, `"results"`},
		{"e", `CREATE ROLE staff; GRANT staff TO ann`, nil, `"results"`},
		{"f", `DROP USER ann`, nil, `"results"`},
		{"f", `DROP USER ann`, nil, `"results"`},
		{"g", `DROP USER ann`, nil, "unknown_role"},
	} {
		if got := send(c.key, c.sql, c.params...); !strings.Contains(got, c.want) {
			t.Errorf("%d: %s with the key %s is answered %s, want %s", i, c.sql, c.key, got, c.want)
		}
		if i == 6 {
			s.want(s.body(http.MethodGet, "/v1/auth/me", "", "Authorization", basic("ann", "second")), `"user":"ann"`)
		}
		if i == 9 && s.cell(`SELECT count(*) FROM system.tokens`) != "1" {
			t.Error("there is more than one token")
		}
	}
	s.stop()
}

// TestRefusedDefinitions lets a user try what only others may, and looks into the audit log.
func TestRefusedDefinitions(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	s := start(t, c)
	s.sql(`CREATE SCHEMA app; CREATE TABLE app.t (id BIGINT PRIMARY KEY); CREATE USER ann PASSWORD 'xyzzy'; GRANT SELECT ON app.t TO ann`)
	want := map[string]string{
		`CREATE TABLE app.mine (id BIGINT PRIMARY KEY)`: "CREATE TABLE app.mine",
		`ALTER TABLE app.t ADD COLUMN more INT`:         "ALTER TABLE app.t",
		`DROP TABLE app.t`:                              "DROP TABLE app.t",
		`GRANT DELETE ON app.t TO ann`:                  "GRANT app.t",
		`ALTER USER root PASSWORD 'plugh'`:              "ALTER USER root",
		`CREATE USER eve PASSWORD 'plugh'`:              "CREATE USER eve",
	}
	for sql := range want {
		if _, errs, code := command(t, "", "sql", "--url", s.as("ann:xyzzy"), "-c", sql); code == 0 || !strings.Contains(errs, "forbidden") {
			t.Errorf("%s: exit code %d, %s", sql, code, errs)
		}
	}
	s.stop() // which writes what was counted
	s = start(t, c)
	log := s.sql(`SELECT action || ' ' || object AS what, detail FROM system.audit_log WHERE outcome = 'refused' AND "user" = 'ann' AND address = '127.0.0.1'`, "--format", "csv")
	for _, what := range want {
		s.want(log, what)
	}
	if strings.Contains(log, "plugh") {
		t.Errorf("the log has a password:\n%s", log)
	}
	s.stop()
}
