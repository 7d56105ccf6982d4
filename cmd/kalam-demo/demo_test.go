package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"kalamlog.dev/kalam/test/fixture"
	"kalamlog.dev/kalam/test/manual/page"
)

const root = "../.."

// makeShort is make with the server that is tested and the committed excerpt of the data. Of "make
// test", which runs this test, it only tells what that would do.
const makeShort = `make() {
	[ "$1" != test ] || set -- -n test
	command make -o build -o compiler "BIN=$KALAM_BINARY" DATA=. "$@"
}
`

// TestDemo runs the commands of README.md that show what Kalam does.
func TestDemo(t *testing.T) {
	t.Parallel()
	if os.Getenv("KALAM_BINARY") == "" {
		t.Skip(`"make test" builds the server`)
	}
	fixture.Binary(t) // ties a cached result to the binary
	for _, b := range page.RunBy(t, root, "README.md") {
		cmd := exec.CommandContext(t.Context(), "bash", "-c", "set -euo pipefail\n"+makeShort+b.Text)
		cmd.Dir = root
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.Contains(string(out), "The demo passed") {
			t.Errorf("%v\n%s", err, out)
		}
	}
}
