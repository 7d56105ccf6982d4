package duck

import (
	"errors"
	"strings"
	"testing"
)

func TestCastsOfBytesFailAtTheMemoryLimit(t *testing.T) {
	db, err := Open(Options{DataDir: t.TempDir(), MemoryLimit: "32MiB", Threads: 2})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	c, err := db.Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer db.Release(c)
	// The texts fit, and their copies do not.
	const texts = " FROM (SELECT repeat(repeat('1', 1000 + i % 2), 6) AS s FROM range(2048) r(i))"
	if _, err := c.Text(t.Context(), "SELECT max(strlen(s))"+texts); err != nil {
		t.Fatal(err)
	}
	_, err = c.Text(t.Context(), "SELECT max(strlen(s"+strings.Repeat("::BLOB::JSON::VARCHAR", 20)+"))"+texts)
	if e, ok := errors.AsType[*Error](err); !ok || e.Type != "Out of Memory" {
		t.Errorf("got %v, want Out of Memory", err)
	}
	const lengths = `SELECT count(*) FROM range(40) r(i) WHERE ('\x' || repeat('41', i))::BLOB = encode(repeat('A', i))`
	if got, err := c.Text(t.Context(), lengths); got != "40" {
		t.Errorf("got %s, %v; want 40", got, err)
	}
}
