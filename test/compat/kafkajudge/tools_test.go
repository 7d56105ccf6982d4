package kafkajudge

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/manual/page"
	"kalamlog.dev/kalam/test/process"
)

// tools defines Kafka's command-line tools as shell functions. $1 is their library directory.
const tools = `set -euo pipefail
libraries=$1
tool() { java -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$libraries/*" "$@"; }
kafka-consumer-groups.sh() { tool org.apache.kafka.tools.consumer.group.ConsumerGroupCommand "$@"; }
kafka-configs.sh() { tool kafka.admin.ConfigCommand "$@"; }
kafka-acls.sh() { tool org.apache.kafka.tools.AclCommand "$@"; }
`

// TestToolsOfKafka runs the manual's examples for Kafka's command-line tools.
func TestToolsOfKafka(t *testing.T) {
	t.Parallel()
	binary, judges := os.Getenv("KALAM_BINARY"), os.Getenv("KAFKA_JUDGES")
	if binary == "" || judges == "" {
		t.Skip(`"make kafka" installs them`)
	}
	const settings = `security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="root" password="secret";
`
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "root.properties"), []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		before string // SQL
		env    []string
		blocks []page.Block
		after  string // SQL whose result must contain shows
		shows  string
	}{
		{
			before: "CREATE SCHEMA app; CREATE TABLE app.orders (id BIGINT PRIMARY KEY); INSERT INTO app.orders VALUES (1)",
			blocks: page.RunBy(t, "../../..", "docs/reference/kafka-groups.md"),
			after:  "SELECT * FROM system.consumer_groups", shows: "billing",
		}, {
			before: "CREATE TABLE notes (id BIGINT PRIMARY KEY)",
			env:    []string{"KALAM_AUTH_ROOT_PASSWORD=secret"},
			blocks: page.RunBy(t, "../../..", "docs/reference/kafka-acls.md"),
			after:  "SELECT privileges FROM system.grants WHERE role = 'lee'", shows: "CONSUME",
		},
	} {
		server, err := process.Start(t.Context(), process.Options{Binary: binary, Data: filepath.Join(t.TempDir(), "data"), Env: c.env})
		if err != nil {
			t.Fatal(err)
		}
		defer server.Kill()
		if c.env != nil {
			server.HTTP = &http.Client{Transport: root{}}
		}
		if _, err := server.SQL(t.Context(), c.before); err != nil {
			t.Fatal(err)
		}
		for _, b := range c.blocks {
			cmd := exec.CommandContext(t.Context(), "bash", "-c", tools+strings.ReplaceAll(b.Text, "localhost:9092", server.Kafka), "bash", filepath.Join(judges, "java"))
			cmd.Dir = dir
			if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "Exception") {
				t.Errorf("%s:%d: %v\n%s", b.Page, b.Line, err, out)
			}
		}
		if results, err := server.SQL(t.Context(), c.after); err != nil || !strings.Contains(fmt.Sprintf("%s", results[0].Rows), c.shows) {
			t.Errorf("%s does not show %s: %v %v", c.after, c.shows, results, err)
		}
	}
}

// root is an HTTP transport that authenticates requests as the user root.
type root struct{}

func (root) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.SetBasicAuth("root", "secret")
	r.Close = true
	return http.DefaultTransport.RoundTrip(r)
}
