package main

import (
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
	must(t, os.Chown(dir, 65534, 65534))
	for _, args := range [][]string{{"restore", t.TempDir()}, {"verify"}, {"cluster", "recover"}, {"cluster", "init"}} {
		if _, errs, code := command(t, "", append(args, "--data", dir)...); code != 1 || !strings.Contains(errs, "sudo -u") {
			t.Errorf("%v: exit code %d: %s", args, code, errs)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("the directory has %v, %v", left, err)
	}
	must(t, os.WriteFile(filepath.Join(dir, "node"), nil, 0o600)) // as a server that runs as root does
	must(t, requireOwnedByRoot(dir))
}
