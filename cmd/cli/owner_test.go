package cli

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRootDoesNotWriteToTheDirectoryOfAnotherUser(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if os.Geteuid() != 0 {
		if requireOwnedByRoot(dir) == nil {
			t.Error("the directory is taken for root's")
		}
		return
	}
	if err := os.Chown(dir, 65534, 65534); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"restore", t.TempDir()}, {"verify"}, {"cluster", "recover"}, {"cluster", "init"}} {
		var errs strings.Builder
		code := Program{}.Run(t.Context(), append(args, "--data", dir), strings.NewReader(""), io.Discard, &errs)
		if code != 1 || !strings.Contains(errs.String(), "sudo -u") {
			t.Errorf("%v: exit code %d: %s", args, code, &errs)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the directory has %v, %v", left, err)
	}
	if err := os.WriteFile(filepath.Join(dir, "node"), nil, 0o600); err != nil { // as a server that runs as root does
		t.Fatal(err)
	}
	if err := requireOwnedByRoot(dir); err != nil {
		t.Fatal(err)
	}
}
