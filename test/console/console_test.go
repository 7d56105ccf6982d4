package console

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"kalamlog.dev/kalam/test/fixture"
)

const (
	root = "../.."
	web  = root + "/service/console/web"

	maxBundleBytes = 2_000_000
	patience       = 15 * time.Minute
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		fixture.RemoveBinary()
		os.Exit(code)
	}))
}

// try runs a command and returns its output. Its child processes end with it.
func try(t *testing.T, dir, name string, args ...string) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.WaitDelay = dir, time.Second
	cmd.Env = append(os.Environ(), "MAKEFLAGS=")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.CombinedOutput()
	if cmd.Process != nil {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // normally, none is left
	}
	return string(out), err
}

func run(t *testing.T, dir, name string, args ...string) {
	t.Helper()
	out, err := try(t, dir, name, args...)
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	t.Log(out)
}

// size returns the total size of the files in a directory. Reading them also makes the go command
// discard a cached result when they change.
func size(t *testing.T, dir string) (total int) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.Name() == "node_modules":
			return fs.SkipDir
		case d.IsDir():
			return nil
		}
		content, err := os.ReadFile(path)
		total += len(content)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return total
}

func TestConsole(t *testing.T) {
	t.Parallel()
	run(t, web, "npm", "ci", "--include=dev", "--prefer-offline")
	run(t, root, "make", "-s", "console", "CONSOLE=yes")
	bundle := size(t, root+"/service/console/dist")
	t.Logf("the bundle has %d bytes, and its sources have %d", bundle, size(t, web))
	if bundle > maxBundleBytes {
		t.Errorf("the bundle exceeds %d bytes", maxBundleBytes)
	}
	t.Run("types", func(t *testing.T) { run(t, web, "npm", "run", "-s", "types") })
	t.Run("lint", func(t *testing.T) { run(t, web, "npm", "run", "-s", "lint") })
	t.Run("browser", func(t *testing.T) { run(t, web, "env", "KALAM_BINARY="+fixture.Binary(t), "npm", "test", "-s") })
}

// Without Node.js, a build omits the console and says so, unless the console is required.
func TestBuildWithoutNode(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "node"), []byte("#!/bin/sh\nexit 127\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	args := []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "make", "console", "BUNDLE=" + filepath.Join(dir, "index.html")}
	if out, err := try(t, root, "env", args...); err != nil || !strings.Contains(out, "console is OMITTED") {
		t.Errorf("by default: %v\n%s", err, out)
	}
	if out, err := try(t, root, "env", append(args, "CONSOLE=yes")...); err == nil || !strings.Contains(out, "needs npm") {
		t.Errorf("with CONSOLE=yes: %v\n%s", err, out)
	}
}
