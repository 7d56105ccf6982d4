package manual

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/manual/page"
)

var saslUser = regexp.MustCompile(`(?m)^sasl\.username=(\w+)$`)

// kafkaSettings authenticates a Kafka client with the settings shown on a page.
func (r *reader) kafkaSettings(t *testing.T, b page.Block) {
	t.Helper()
	user := saslUser.FindStringSubmatch(b.Text)
	if user == nil {
		t.Fatalf("%s:%d: there is no user", b.Page, b.Line)
	}
	if _, err := r.server.SQL(t.Context(), "CREATE USER "+user[1]+" PASSWORD 'correct horse'"); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(r.dir, "client.properties")
	if err := os.WriteFile(file, []byte(strings.Replace(b.Text, "=...", "=correct horse", 1)), 0o600); err != nil {
		t.Fatal(err)
	}
	b.Text = "kcat -F client.properties -b localhost:9092 -L"
	r.shell(t, b)
	if _, err := r.server.SQL(t.Context(), "DROP USER "+user[1]); err != nil {
		t.Fatal(err)
	}
}
