package differential

import (
	"os"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
)

// Sequences, generated columns and tables without a key must behave as in PostgreSQL.
func TestSequences(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("testdata/sequences.txt")
	if err != nil {
		t.Fatal(err)
	}
	ours, theirs := startServer(t).session(t), postgresSession(t, pgtest.Start(t))
	for i, line := range strings.Split(string(text), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		if got, want := ours(line), theirs(line); withoutMessage(got) != withoutMessage(want) {
			t.Errorf("line %d: %s\nKalam: %s\nPostgreSQL: %s", i+1, line, got, want)
		}
	}
}
