package integration

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/testkit/suite"
)

// as returns the address of s with a user.
func (s *served) as(user string) string { return strings.Replace(s.url, "://", "://"+user+"@", 1) }

// TestRootPasswordOfTheSettings goes through the ways to sign in with kalam sql, on a server whose
// settings have root's password, now one and now another.
func TestRootPasswordOfTheSettings(t *testing.T) {
	suite.Long(t)
	dir := t.TempDir()
	c := testConfig(filepath.Join(dir, "data"))
	c.Log.Level = "debug"
	s := start(t, c)
	s.sql(`SELECT 1`) // nobody signs in on loopback
	s.stop()

	c.Auth.RootPassword = "first-secret"
	s = start(t, c)
	refused := func(why, address string) {
		t.Helper()
		if out, errs, code := command(t, "", "sql", "--url", address, "-c", "SELECT 7"); code != 1 || !strings.Contains(errs, why) {
			t.Errorf("%s: exit code %d, %s%s", why, code, out, errs)
		}
	}
	answered := func(address string, args ...string) {
		t.Helper()
		if out, errs, code := command(t, "", append([]string{"sql", "--url", address, "-c", "SELECT 7 AS it", "--format", "csv"}, args...)...); out != "it\n7\n" {
			t.Errorf("%q: exit code %d, %s%s", args, code, out, errs)
		}
	}
	refused("this takes signing in", s.url)
	refused("the user or the password is wrong", s.as("root:other"))
	refused("the user or the password is wrong", s.as("eve:first-secret"))
	answered(s.as("root:first-secret"))
	if out, errs, code := command(t, "", "health", "--url", s.url); code != 0 {
		t.Errorf("health needs no user: exit code %d, %s%s", code, out, errs)
	}
	shown := s.body(http.MethodPost, "/v1/sql", `{"sql": "SELECT value FROM system.settings WHERE name = 'auth.root_password'"}`, "Authorization", basic("root", "first-secret"))
	s.want(shown, "xxxxx")

	t.Setenv("KALAM_PASSWORD", "first-secret")
	answered(s.url)
	answered(s.url, "--user", "root")
	answered(s.as("root"))
	t.Setenv("KALAM_PASSWORD", "")
	var token wire.TokenReply
	minted := s.body(http.MethodPost, "/v1/auth/token", `{"user": "u17"}`, "Authorization", basic("root", "first-secret"))
	if err := json.Unmarshal([]byte(minted), &token); err != nil || token.Token == "" {
		t.Fatalf("%s: %v", minted, err)
	}
	t.Setenv("KALAM_TOKEN", token.Token)
	answered(s.url)
	t.Setenv("KALAM_TOKEN", "")
	s.stop()
	for _, secret := range []string{"first-secret", token.Token} {
		if strings.Contains(s.output.String(), secret) {
			t.Errorf("the log has a secret\n%s", s.output)
		}
	}

	c.Auth.RootPassword, c.Auth.RootPasswordFile = "", filepath.Join(dir, "password")
	if err := os.WriteFile(c.Auth.RootPasswordFile, []byte("second-secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	s = start(t, c)
	refused("the user or the password is wrong", s.as("root:first-secret"))
	answered(s.as("root:second-secret"))
	s.stop()

	c.Auth.RootPasswordFile = ""
	s = start(t, c)
	refused("this takes signing in", s.url)
	answered(s.as("root:second-secret"))
	s.stop()
}

func basic(name, password string) string {
	r := http.Request{Header: make(http.Header)}
	r.SetBasicAuth(name, password)
	return r.Header.Get("Authorization")
}

// TestFirstMinute starts a server that other machines can reach and sets root's password by the
// link that it prints, the second one after a restart.
func TestFirstMinute(t *testing.T) {
	suite.Long(t)
	c := testConfig(t.TempDir())
	c.Server.HTTP, c.Server.Kafka = "0.0.0.0:0", ""
	link := regexp.MustCompile(`(?m)^kalam setup http://localhost:\d+/#setup=(\S+)$`)
	s := start(t, c)
	first := link.FindStringSubmatch(s.output.String())
	s.stop()
	s = start(t, c)
	second := link.FindStringSubmatch(s.output.String())
	if first == nil || second == nil || first[1] == second[1] {
		t.Fatalf("the links are %q and %q\n%s", first, second, s.output)
	}
	s.url = strings.Replace(s.url, "[::]", "127.0.0.1", 1)
	if _, errs, code := command(t, "", "sql", "--url", s.url, "-c", "SELECT 1"); code != 1 || !strings.Contains(errs, "printed a link") {
		t.Errorf("before: exit code %d, %s", code, errs)
	}
	s.want(s.body(http.MethodGet, "/", ""), "Choose a password")
	setup := func(token, password string) string {
		body, _ := json.Marshal(wire.SetupRequest{Token: token, Password: password})
		return s.body(http.MethodPost, "/v1/auth/setup", string(body), "Host", "db.example")
	}
	s.want(setup(first[1], "secret"), "the setup token is wrong")
	s.want(setup(second[1], "secret"), `"user":"root"`)
	s.want(setup(second[1], "other"), "has a password already")
	if out, errs, code := command(t, "", "sql", "--url", s.as("root:secret"), "-c", "SELECT 1"); code != 0 {
		t.Errorf("after: exit code %d, %s%s", code, out, errs)
	}
	s.stop()
	if s = start(t, c); link.MatchString(s.output.String()) {
		t.Errorf("there is another link\n%s", s.output)
	}
	s.stop()
}

// TestTickets opens a live query as a browser does, which cannot send headers, and looks for the
// ticket in the log.
func TestTickets(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Auth.RootPassword, c.Log.Level = "secret", "debug"
	s := start(t, c)
	var ticket wire.TicketReply
	if err := json.Unmarshal([]byte(s.body(http.MethodPost, "/v1/auth/ticket", "", "Authorization", basic("root", "secret"))), &ticket); err != nil {
		t.Fatal(err)
	}
	const path = "/v1/subscribe?poll=0&sql=SELECT+*+FROM+none&ticket="
	s.want(s.body(http.MethodGet, path+ticket.Ticket, ""), "unknown_table")
	s.want(s.body(http.MethodGet, path+"kalam1.made.up", ""), "the token is not one of this server")
	s.want(s.body(http.MethodGet, "/v1/auth/me?ticket="+ticket.Ticket, ""), "this takes signing in")
	s.want(s.body(http.MethodGet, "/v1/auth/me", "", "Authorization", basic("root", "secret")), `{"user":"root","role":"root","superuser":true}`)
	s.stop()
	if log := s.output.String(); !strings.Contains(log, "/v1/subscribe") || strings.Contains(log, ticket.Ticket) {
		t.Errorf("the log is\n%s", log)
	}
}
