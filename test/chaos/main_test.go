package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/manual/page"
)

const root = "../.."

// list is a shell wrapper for make that skips building the server and only lists the faults. Its
// first call builds the program that lists them.
const list = `make() {
	command make -s -o build "GO=${GO:-go}" "$@" LIST=1
	GO=true
}
`

// TestCommands lists the faults that the commands in docs/internals/reliability.md inject. CI runs one of
// these commands.
func TestCommands(t *testing.T) {
	t.Parallel()
	ci, err := os.ReadFile(root + "/.ci/run")
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range page.RunBy(t, root, "docs/internals/reliability.md") {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", "set -euo pipefail\n"+list+b.Text)
		cmd.Dir = root
		out, err := cmd.CombinedOutput()
		commands := strings.Count(b.Text, "make chaos") - strings.Count(b.Text, "REPLICAS=") // that layout has its own faults
		if err != nil || strings.Count(string(out), "kill-leader\n") != commands || !strings.Contains(string(out), "power-loss-voter\n") {
			t.Errorf("%d commands: %v\n%s", commands, err, out)
		}
		if short := "make chaos SHORT=1 "; !strings.Contains(b.Text, short) || !strings.Contains(string(ci), short) {
			t.Errorf("CI runs no %q", short)
		}
	}
}
