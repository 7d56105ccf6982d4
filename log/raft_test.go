package log

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/log/internal/tantest"
)

// A node that restarts repeatedly must eventually take a snapshot. Otherwise its log would grow
// with each start.
func TestLengthOfTheRaftLogIsKnownAfterARestart(t *testing.T) {
	w := newNetwork(t, 1)
	dir := t.TempDir()
	options := func() Options { return w.options(dir, datadir.FirstIdentity(1, 1)) }
	l := openNodes(t, options())[0]
	writeTo(t, l, 60)
	bytes := l.groups()[0].replica.Logged.Bytes.Load()
	for range 2 {
		closeNodes(t, l)
		l = openNodes(t, options())[0]
		logged := &l.groups()[0].replica.Logged
		if n, size := logged.Entries.Load(), logged.Bytes.Load(); n < 60 || n > 70 || size < bytes/2 {
			t.Errorf("%d entries of %d bytes, want 60 and some of Raft's own of about %d", n, size, bytes)
		}
	}
	closeNodes(t, l)
}

// A power loss during the write of a record must not prevent startup, because nothing in the record
// was acknowledged.
func TestOpenAfterPowerLossWithinARaftWrite(t *testing.T) {
	t.Parallel()
	image := crashImage(t, 60)
	want := func(dir string) string {
		got, refused := openInChild(t, dir)
		if refused {
			t.Fatalf("refused: %s", got)
		}
		return got
	}
	clean := filepath.Join(t.TempDir(), "clean")
	copyTree(t, image, clean)
	folders, err := filepath.Glob(filepath.Join(image, "raft", "*", "*", "tandb", "node-*"))
	if err != nil || len(folders) != 1 {
		t.Fatalf("folders of raft logs: %v, %v", folders, err)
	}
	logs, err := filepath.Glob(filepath.Join(folders[0], "*.log"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("no log: %v", err)
	}
	path := slices.Max(logs)
	if _, err := os.Stat(strings.TrimSuffix(path, ".log") + ".index"); err == nil {
		t.Fatalf("the newest log %s has an index", path)
	}
	const diskSector = 512
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	whole := tantest.AppendRecord(data, []byte(strings.Repeat("never synced ", 2000)))
	hole := whole[(len(data)/diskSector+3)*diskSector:]
	clear(hole[:min(4096, len(hole))])
	if err := os.WriteFile(path, whole, 0o644); err != nil {
		t.Fatal(err)
	}
	if a, b := want(clean), want(image); a != b {
		t.Errorf("after power loss: %s, want %s", b, a)
	}
}
