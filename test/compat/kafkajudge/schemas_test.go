package kafkajudge

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/manual/page"
	"kalamlog.dev/kalam/test/process"
)

// TestSchemasInPython runs the program in docs/reference/schema-registry.md, and uses Confluent's serializers
// to write and read table rows in every format.
func TestSchemasInPython(t *testing.T) {
	t.Parallel()
	binary, judges := os.Getenv("KALAM_BINARY"), os.Getenv("KAFKA_JUDGES")
	if binary == "" || judges == "" {
		t.Skip(`"make kafka" installs Python's part`)
	}
	server, err := process.Start(t.Context(), process.Options{Binary: binary, Data: filepath.Join(t.TempDir(), "data")})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Kill()
	statements := []string{"CREATE SCHEMA app; CREATE TABLE app.orders (id BIGINT PRIMARY KEY, price DECIMAL(10,2), note TEXT)"}
	for _, b := range page.Blocks(t, "../../..", "docs/reference/schema-registry.md") {
		if b.Language == "sql" {
			statements = append(statements, b.Text)
		}
	}
	for _, s := range statements {
		if _, err := server.SQL(t.Context(), s); err != nil {
			t.Fatal(err)
		}
	}
	run := func(args ...string) string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), filepath.Join(judges, "python", "bin", "python"), args...).CombinedOutput()
		if err != nil {
			t.Errorf("%.100s: %v\n%s", args, err, out)
		}
		return string(out)
	}
	run("testdata/schemas.py", server.Kafka, server.URL+"/schema-registry")
	for _, b := range page.RunBy(t, "../../..", "docs/reference/schema-registry.md") {
		program := strings.NewReplacer("http://localhost:2900", server.URL, "localhost:9092", server.Kafka).Replace(b.Text)
		_, want, shown := strings.Cut(b.Text, "  # ")
		if got := run("-c", program); !shown || got != want {
			t.Errorf("%s:%d: it prints\n%swant\n%s", b.Page, b.Line, got, want)
		}
	}
}
