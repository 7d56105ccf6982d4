package deployments

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"kalamlog.dev/kalam/test/fixture"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		fixture.RemoveBinary()
		os.Exit(code)
	}))
}

// patience is how long anything may take that comes by itself, on a busy machine too.
const patience = 3 * time.Minute

// tool returns the path of a program that reads deployment files. "make test-all" installs all of
// them in DEPLOYMENT_TOOLS or on the PATH, and then none may be missing.
func tool(t *testing.T, name string) string {
	t.Helper()
	dir := os.Getenv("DEPLOYMENT_TOOLS")
	if path, err := exec.LookPath(filepath.Join(dir, name)); dir != "" && err == nil {
		return path
	}
	path, err := exec.LookPath(name)
	if err != nil && dir != "" {
		t.Fatal(err)
	}
	if err != nil {
		t.Skipf("%s is not installed: \"make deployment-tools\" does it", name)
	}
	return path
}

// commands begins a script in which kalam is the server under test, as that is installed.
func commands(t *testing.T) string {
	t.Helper()
	return "set -euo pipefail\nkalam() { " + fixture.Binary(t) + ` "$@"; }` + "\n"
}

// run returns what a command prints on its standard output.
func run(t *testing.T, env []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Env = append(os.Environ(), env...)
	var errs strings.Builder
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s%s", name, strings.Join(args, " "), err, out, errs.String())
	}
	return string(out)
}

func read(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

// eventually waits for what other processes bring about.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	deadline := time.After(patience)
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for !holds() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("it never comes that %s", what)
		}
	}
}
