package linktest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = os.RemoveAll(compiled.dir)
		os.Exit(code)
	}))
}

// timeLeft returns the timeout for the tests of one runtime environment. It expires before that of
// go test, whose panic would discard their output.
func timeLeft(t *testing.T) time.Duration {
	const most = 25 * time.Minute
	if deadline, ok := t.Deadline(); ok {
		return min(most, time.Until(deadline)*9/10)
	}
	return most
}

const (
	linkDir = "../../link"
	jsDir   = "../../link/js"
	pyDir   = "../../link/python"
	// pyTools contains the tools that the Makefile installs for the Python client.
	pyTools = "../../.tools/python/bin"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newRig returns a Rig that is closed when the test ends, and the environment variables that let
// tests in other processes find it.
func newRig(t *testing.T) (r *Rig, env []string) {
	t.Helper()
	r, err := New()
	must(t, err)
	t.Cleanup(func() { must(t, r.Close()) })
	shared, err := r.Server("shared")
	must(t, err)
	env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), "LINKTEST_RIG=" + r.URL, "KALAM_URL=" + shared.URL}
	if seed := os.Getenv("KALAM_SEED"); seed != "" {
		env = append(env, "KALAM_SEED="+seed)
	}
	return r, env
}

// command runs a program. On error it fails the test with the program's output.
func command(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	out, err := try(t, dir, env, name, args...)
	must(t, err)
	return out
}

// try runs a program. The error includes the program's output.
func try(t *testing.T, dir string, env []string, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), timeLeft(t))
	defer cancel()
	c := exec.CommandContext(ctx, name, args...)
	c.Dir, c.Env = dir, env
	// A child that survived the timeout would keep the output open.
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	c.Cancel = func() error { return syscall.Kill(-c.Process.Pid, syscall.SIGKILL) }
	out, err := c.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, withoutProgress(string(out)))
	}
	return string(out), nil
}

var progressLine = regexp.MustCompile(`(?m)^ *(=== (RUN|PAUSE|CONT)|--- (PASS|SKIP):) .*\n`)

// withoutProgress removes the lines of go test -v that would bury a failure.
func withoutProgress(output string) string { return progressLine.ReplaceAllString(output, "") }

// dependOn invalidates the cached result of go test when a file in one of the directories changes.
func dependOn(t *testing.T, dirs ...string) {
	t.Helper()
	for _, dir := range dirs {
		_, err := os.ReadDir(dir)
		must(t, err)
	}
}

// compileWebAssembly returns the tests of package link as a WebAssembly module, and the directory
// of its runner.
func compileWebAssembly(t *testing.T) (module, runner string) {
	t.Helper()
	dependOn(t, linkDir, "../../api/wire")
	compiled.Do(func() {
		dir, err := os.MkdirTemp("", "linktest") //nolint:usetesting // other tests use it too
		must(t, err)
		compiled.dir = dir
		command(t, linkDir, append(os.Environ(), "GOOS=js", "GOARCH=wasm"), "go", "test", "-c", "-o", filepath.Join(dir, "link.wasm"), ".")
		compiled.runner = filepath.Join(strings.TrimSpace(command(t, ".", os.Environ(), "go", "env", "GOROOT")), "lib", "wasm")
	})
	return filepath.Join(compiled.dir, "link.wasm"), compiled.runner
}

// compiled caches the result of compileWebAssembly. Node and the browser share one module.
var compiled struct {
	sync.Once
	dir, runner string
}

// The tests of package link pass in Node.
func TestNode(t *testing.T) {
	t.Parallel()
	module, runner := compileWebAssembly(t)
	_, env := newRig(t)
	out := command(t, linkDir, env, filepath.Join(runner, "go_js_wasm_exec"), module, "-test.v")
	t.Logf("%d tests and examples passed in Node", strings.Count(out, "--- PASS"))
}

// The tests of the JavaScript client pass in Node, and its type declarations match its code. If
// TypeScript cannot be downloaded, the type check is skipped, which make test-all reports.
func TestJavaScript(t *testing.T) {
	t.Parallel()
	dependOn(t, jsDir, filepath.Join(jsDir, "test"))
	if _, err := try(t, jsDir, os.Environ(), "npm", "ci", "--prefer-offline", "--fetch-retries=0"); err == nil {
		command(t, jsDir, os.Environ(), "npm", "run", "types")
	} else if _, offline := try(t, jsDir, os.Environ(), "npm", "ping", "--fetch-retries=0"); offline == nil {
		t.Error(err)
	}
	_, env := newRig(t)
	out := command(t, jsDir, env, "npm", "test")
	t.Log(out[max(0, len(out)-300):])
}

// The Python client passes its tests, its linter and mypy in strict mode.
func TestPython(t *testing.T) {
	t.Parallel()
	dependOn(t, pyDir, filepath.Join(pyDir, "src", "kalam_link"), filepath.Join(pyDir, "tests"))
	tools, err := filepath.Abs(pyTools)
	must(t, err)
	if _, err := os.Stat(filepath.Join(tools, "pytest")); err != nil {
		t.Fatalf("%v: make python installs it", err)
	}
	_, env := newRig(t)
	env = append(env, "PYTHONPATH=src", "PYTHONDONTWRITEBYTECODE=1")
	command(t, pyDir, env, filepath.Join(tools, "ruff"), "check", "-q", "--no-cache")
	command(t, pyDir, env, filepath.Join(tools, "ruff"), "format", "-q", "--no-cache", "--check")
	command(t, pyDir, env, filepath.Join(tools, "mypy"), "--cache-dir", os.DevNull)
	t.Log(command(t, pyDir, env, filepath.Join(tools, "pytest")))
}
