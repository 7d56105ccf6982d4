package integration

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam"
)

func startIn(t *testing.T, dir string) (*kalam.Server, error) {
	t.Helper()
	return kalam.Start(t.Context(), kalam.Options{
		Logger:   slog.New(slog.DiscardHandler),
		Settings: map[string]string{"server.data": dir, "server.http": "127.0.0.1:0", "server.kafka": ""},
	})
}

func startAndClose(t *testing.T, dir string) error {
	t.Helper()
	server, err := startIn(t, dir)
	if err != nil {
		return err
	}
	return server.Close()
}

func TestStartKeepsCopiedAndBareSegments(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(t, os.Chmod(dir, 0o755))
	must(t, startAndClose(t, dir))
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the empty directory was not made private: %v, %v", info.Mode(), err)
	}

	segments, copied := filepath.Join(dir, "segments"), filepath.Join(dir, "segments.old")
	must(t, os.CopyFS(copied, os.DirFS(segments)))
	must(t, startAndClose(t, dir))
	_, err := os.Stat(copied)
	must(t, err)

	table := filepath.Join(segments, "1000", "0")
	must(t, os.MkdirAll(table, 0o700))
	for _, name := range []string{"raft", "state", "floor"} {
		must(t, os.RemoveAll(filepath.Join(dir, name)))
	}
	for range 2 {
		if err := startAndClose(t, dir); err == nil || !strings.Contains(err.Error(), "the Raft log are missing") {
			t.Errorf("a start on segments alone returns %v", err)
		}
	}
	_, err = os.Stat(table)
	must(t, err)
}

func TestNewNodeRefusesBackupsAndForeignDataFiles(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"backup.json": "is a backup",
		"data/default.t-1000/1-019b6f3a-7c00-7abc-8def-0123456789ab/z.parquet": "has data files but no node",
		"segments/1000/0/00000000000000000000.log":                             "has data files but no node",
		"groups/2/segments/1001/0/00000000000000000000.log":                    "has data files but no node",
		"state/000004.sst": "has data files but no node",
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := startAndClose(t, dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", name, err, want)
		}
		if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
			t.Errorf("%s: the directory has changed: %v, %v", name, entries, err)
		}
		if _, err := os.Stat(file); err != nil {
			t.Error(err)
		}
	}
}

func TestStartNamesWhatIsMissing(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"node", "segments", "raft"} {
		dir, aside := t.TempDir(), filepath.Join(t.TempDir(), name)
		must(t, startAndClose(t, dir))
		copies := []string{filepath.Join(dir, "segments.old"), filepath.Join(dir, "segments.replaced")}
		for _, path := range copies {
			must(t, os.CopyFS(path, os.DirFS(filepath.Join(dir, "segments"))))
		}
		lost := filepath.Join(dir, name)
		must(t, os.Rename(lost, aside))
		for range 2 {
			if err := startAndClose(t, dir); err == nil || !strings.Contains(err.Error(), lost) {
				t.Errorf("a start without %s returns %v", name, err)
			}
		}
		for _, path := range copies {
			if _, err := os.Stat(path); err != nil {
				t.Errorf("a start without %s has moved or removed a copy: %v", name, err)
			}
		}
		if _, err := os.Stat(lost); err == nil && name != "raft" {
			t.Errorf("a refused start has created %s", name)
		}

		must(t, os.RemoveAll(lost))
		must(t, os.Rename(aside, lost))
		must(t, startAndClose(t, dir))
		if _, err := os.Stat(copies[1]); err == nil {
			t.Error("segments.replaced remains after a successful start")
		}
	}
}

func TestStartFailsWithEmptiedSegments(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	segments := filepath.Join(dir, "segments")
	if err := errors.Join(startAndClose(t, dir), os.RemoveAll(segments), os.Mkdir(segments, 0o700)); err != nil {
		t.Fatal(err)
	}
	server, err := startIn(t, dir)
	if err == nil {
		t.Fatalf("the server started, and stopped with %v", server.Close())
	}
	if !strings.Contains(err.Error(), segments) {
		t.Errorf("the error does not name %s: %v", segments, err)
	}
}
