package kalam_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam"
)

func startAndClose(t *testing.T, dir string) error {
	t.Helper()
	server, err := kalam.Start(t.Context(), kalam.Options{
		Logger:   slog.New(slog.DiscardHandler),
		Settings: map[string]string{"server.data": dir, "server.http": "127.0.0.1:0", "server.kafka": ""},
	})
	if err != nil {
		return err
	}
	return server.Close()
}

func TestStartKeepsCopiedAndBareSegments(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(os.Chmod(dir, 0o755))
	check(startAndClose(t, dir))
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the empty directory was not made private: %v, %v", info.Mode(), err)
	}

	segments, copied := filepath.Join(dir, "segments"), filepath.Join(dir, "segments.old")
	check(os.CopyFS(copied, os.DirFS(segments)))
	check(startAndClose(t, dir))
	_, err := os.Stat(copied)
	check(err)

	table := filepath.Join(segments, "1000", "0")
	check(os.MkdirAll(table, 0o700))
	for _, name := range []string{"raft", "state", "floor"} {
		check(os.RemoveAll(filepath.Join(dir, name)))
	}
	for range 2 {
		if err := startAndClose(t, dir); err == nil || !strings.Contains(err.Error(), "the Raft log are missing") {
			t.Errorf("a start on segments alone returns %v", err)
		}
	}
	_, err = os.Stat(table)
	check(err)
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
