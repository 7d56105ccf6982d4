package integration

import (
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

// TestLimitsOfTokens sends more by a token than it may, while its user has no limits. The limits
// outlive the server.
func TestLimitsOfTokens(t *testing.T) {
	t.Parallel()
	c := testConfig(filepath.Join(t.TempDir(), "data"))
	c.Auth.RootPassword, c.Server.Kafka = "secret", ""
	s := start(t, c)
	create := []string{"token", "create", "--url", s.as("root:secret"), "--limits", "requests = 5, body = '1KiB'"}
	out, errs, code := command(t, "", create...)
	if code != 0 {
		t.Fatalf("exit code %d, %s", code, errs)
	}
	token := "Bearer " + regexp.MustCompile(`kalam_\w+`).FindString(out)
	s.stop()
	s = start(t, c)
	s.want(s.body(http.MethodPost, "/v1/sql", `{"sql": "SELECT 1`+strings.Repeat(" ", 1024)+`"}`, "Authorization", token), "larger than 1024 bytes")
	s.until("the token is used too much", func() bool {
		header, body := s.ask(http.MethodGet, "/v1/auth/me", "", "Authorization", token)
		return strings.Contains(body, "may have 5 a second") && header.Get("Retry-After") == "1"
	})
	s.want(s.body(http.MethodGet, "/v1/auth/me", "", "Authorization", basic("root", "secret")), `"user":"root"`)
	s.stop()
}

// TestLimitsOfKafkaClients opens more connections than a user may have, and sends more requests.
func TestLimitsOfKafkaClients(t *testing.T) {
	t.Parallel()
	c := testConfig(t.TempDir())
	c.Auth.RootPassword = "secret"
	s := start(t, c)
	if _, errs, code := command(t, "", "sql", "--url", s.as("root:secret"), "-c", `CREATE SCHEMA app; CREATE USER ann PASSWORD 'secret'
		WITH (connections = 2, requests = 5); GRANT CONSUME ON SCHEMA app TO ann`); code != 0 {
		t.Fatal(errs)
	}
	dial := func() *kgo.Client {
		client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.SASL(plain.Auth{User: "ann", Pass: "secret"}.AsMechanism()), kgo.RequestRetries(0))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	first := dial() // it has a connection to the seed broker, and one to the broker of which it hears there
	s.until("ann's client is told to wait", func() bool {
		r, err := kmsg.NewPtrListGroupsRequest().RequestWith(t.Context(), first)
		if err != nil {
			t.Fatal(err)
		}
		return r.ThrottleMillis > 0
	})
	if err := dial().Ping(t.Context()); err == nil || !strings.Contains(err.Error(), `the user "ann" may have 2 at a time`) {
		t.Errorf("a third connection: %v", err)
	}
	first.Close()
	s.until("the connection is free", func() bool { return dial().Ping(t.Context()) == nil })
	s.stop()
}
