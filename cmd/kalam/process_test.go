package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"kalamlog.dev/kalam/test/process"
	"kalamlog.dev/kalam/internal/port"
)

// buildDir holds the binary that build makes; TestMain removes it.
var buildDir string

// build makes the binary once for all tests.
var build = sync.OnceValues(func() (path string, err error) {
	if buildDir, err = os.MkdirTemp("", "kalam-test-"); err != nil {
		return "", err
	}
	path = filepath.Join(buildDir, "kalam")
	if out, err := exec.Command("go", "build", "-o", path, ".").CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build: %w\n%s", err, out)
	}
	return path, nil
})

// kalamBinary returns the binary under test: KALAM_BINARY, or one built for the tests.
func kalamBinary(t testing.TB) string {
	t.Helper()
	if path := os.Getenv("KALAM_BINARY"); path != "" {
		return path
	}
	path, err := build()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// freeAddress returns a loopback address that only a server which is told it can listen at, until
// the test ends.
func freeAddress(t *testing.T) string {
	t.Helper()
	address, release, err := port.Reserve()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(release)
	return address
}

// patience is how long anything may take that comes by itself: the start of a server, say. It
// bounds how long a failure takes, not how fast things are: a machine may be busy.
const patience = 2 * time.Minute

// ask posts JSON and repeats the request while its outcome is unknown, so it needs an idempotency
// key unless it only reads: an election on a busy machine may take longer than a server waits.
func ask(ctx context.Context, s *process.Server, path, body string, header http.Header, reply any) error {
	for {
		err := s.Call(ctx, http.MethodPost, path, "application/json", strings.NewReader(body), header, reply)
		var refused *process.RefusedError
		if err == nil || !errors.As(err, &refused) || refused.Status < http.StatusInternalServerError || ctx.Err() != nil {
			return err
		}
	}
}

// within returns a context that ends after d, and with the test.
func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}
