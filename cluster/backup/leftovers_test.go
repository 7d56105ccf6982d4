package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log/datadir"
)

const dataPart = "data/default.t-1000/1-019b6f3a-7c00-7abc-8def-0123456789ab/z.parquet"

func touch(t *testing.T, dir string, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := os.MkdirAll(filepath.Dir(partPath(dir, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(partPath(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRepeatedRestoreKeepsForeignFiles(t *testing.T) {
	t.Parallel()
	backup := t.TempDir()
	if _, err := newFake().run(t, backup); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{
		"notes.txt", "node", "monday/backup.json", "state/monday/backup.json", "data/notes.txt",
		strings.Replace(dataPart, "/1-", "/2-", 1), "segments.old/1/0/0.log",
	} {
		dir := t.TempDir()
		if err := datadir.PrepareRestore(dir); err != nil {
			t.Fatal(err)
		}
		touch(t, dir, "floor.new", dataPart+".tmp", "lost+found/#1")
		if err := checkRestoreTarget(dir, []wire.BackupPart{{Name: dataPart}}); err != nil {
			t.Errorf("the files of a restore are refused: %v", err)
		}
		touch(t, dir, name)
		if _, err := Restore(t.Context(), backup, Target{Dir: dir}); err == nil {
			t.Errorf("%s is not refused", name)
		}
		if _, err := os.Stat(partPath(dir, name)); err != nil {
			t.Error(err)
		}
	}
}

func TestResumedBackupKeepsForeignFiles(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"old/notes.txt", "state-notes.txt", "log/2026/12/notes.txt"} {
		f, dir := newFake(), t.TempDir()
		f.spoil = func(_, body string) (string, string) { return body, "" }
		if _, err := f.run(t, dir); err == nil {
			t.Fatal("the backup was not interrupted")
		}
		f.spoil = nil
		touch(t, dir, name)
		if _, err := f.run(t, dir); err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("%s is not refused: %v", name, err)
		}
	}
}

func TestBackupInTheFoldersOfANode(t *testing.T) {
	t.Parallel()
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	if err := datadir.WriteIdentity(vfs.Default, dir, datadir.FirstIdentity(1, 1)); err != nil {
		t.Fatal(err)
	}
	touch(t, dir, "data/file")
	if err := os.Symlink(filepath.Join(dir, "data"), link); err != nil {
		t.Fatal(err)
	}
	for target, refused := range map[string]bool{
		dir + "/data/monday": true, link + "/monday": true, dir + "/tmp/duckdb/monday": true,
		dir + "/segments.incoming/monday": true, dir + "/backups/monday": false,
	} {
		if _, err := newFake().run(t, target); (err != nil) != refused {
			t.Errorf("%s: %v", target, err)
		}
	}
	_, err := Restore(t.Context(), dir+"/backups/monday", Target{Dir: dir + "/tmp/restored"})
	if err == nil || !strings.Contains(err.Error(), "belongs to a node") {
		t.Errorf("a restore into a folder of a node returns %v", err)
	}
}

func TestOverlappingRestoreIsRefused(t *testing.T) {
	t.Parallel()
	backup, dir := t.TempDir(), t.TempDir()
	if _, err := newFake().run(t, backup); err != nil {
		t.Fatal(err)
	}
	first, err := lockTarget(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close()
	if err := datadir.PrepareRestore(dir); err != nil {
		t.Fatal(err)
	}
	touch(t, dir, dataPart)
	_, err = Restore(t.Context(), backup, Target{Dir: dir})
	if err == nil || !strings.Contains(err.Error(), "is running") {
		t.Errorf("the second restore returns %v", err)
	}
	if _, err := os.Stat(partPath(dir, dataPart)); err != nil {
		t.Error(err)
	}
}

func TestOverlappingBackupIsRefused(t *testing.T) {
	t.Parallel()
	first, dir := newFake(), t.TempDir()
	first.spoil = func(_, body string) (string, string) {
		if _, err := newFake().run(t, dir); err == nil || !strings.Contains(err.Error(), "is running") {
			t.Errorf("the second backup returns %v", err)
		}
		return body, sumText(body)
	}
	if _, err := first.run(t, dir); err != nil {
		t.Fatal(err)
	}
	if _, err := Verify(t.Context(), dir, nil); err != nil {
		t.Error(err)
	}
}
