package examples

import (
	"encoding/json"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/manual/page"
)

const root = "../.."

// run runs a program in this folder, and fails the test with its output.
func run(t *testing.T, env []string, name string, args ...string) {
	t.Helper()
	c := exec.CommandContext(t.Context(), name, args...)
	c.Env = append(os.Environ(), env...)
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%s %q: %v\n%s", name, args, err, out)
	}
}

var installed sync.Once

// prepare installs the tools. It reads the folders of the inputs, so that go test notices changes.
func prepare(t *testing.T) {
	t.Helper()
	if _, err := os.Stat(os.Getenv("KALAM_BINARY")); err != nil {
		t.Fatalf("set KALAM_BINARY to the absolute path of the program, as make test-all does: %v", err)
	}
	installed.Do(func() { run(t, nil, "npm", "ci", "--prefer-offline") })
	for _, dir := range []string{".", root + "/examples", root + "/link/python/src"} {
		if err := filepath.WalkDir(dir, func(_ string, _ fs.DirEntry, err error) error { return err }); err != nil {
			t.Fatal(err)
		}
	}
}

func TestExamples(t *testing.T) {
	prepare(t)
	_, port, _ := net.SplitHostPort(fixture.FreeAddress(t))
	run(t, []string{"EXAMPLE_PORT=" + port}, "node", "examples.test.js")
}

func TestTutorial(t *testing.T) {
	prepare(t)
	blocks, err := json.Marshal(page.RunBy(t, root, "docs/start/tutorial.md"))
	if err != nil {
		t.Fatal(err)
	}
	run(t, []string{"BLOCKS=" + string(blocks)}, "node", "tutorial.test.js")
}

func TestFollowPostgreSQL(t *testing.T) {
	source := pgtest.StartPublisher(t)
	prepare(t)
	blocks, err := json.Marshal(page.RunBy(t, root, "docs/guides/follow-postgresql.md"))
	if err != nil {
		t.Fatal(err)
	}
	run(t, []string{"BLOCKS=" + string(blocks), "SOURCE=" + source.URL()}, "node", "follow.test.js")
}

func TestExamplesPassLinters(t *testing.T) {
	prepare(t)
	run(t, nil, "npm", "run", "lint")
	const tools, agent, config = root + "/.tools/python/bin/", root + "/examples/agent", root + "/link/python/pyproject.toml"
	const django = root + "/examples/django"
	run(t, nil, tools+"mypy", "--strict", "--ignore-missing-imports", "--allow-subclassing-any", "--cache-dir", os.DevNull, django)
	run(t, nil, tools+"ruff", "check", "--no-cache", "--config", config, agent, django)
	run(t, nil, tools+"ruff", "format", "--no-cache", "--diff", "--config", config, agent, django)
	run(t, []string{"MYPYPATH=" + root + "/link/python/src"}, tools+"mypy", "--strict", "--follow-imports=silent", "--cache-dir", os.DevNull, agent)
}
