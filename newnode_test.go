package kalam_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam"
)

func TestNewNodeRefusesBackupsAndForeignDataFiles(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"backup.json": "is a backup",
		"data/default.t-1000/1-019b6f3a-7c00-7abc-8def-0123456789ab/z.parquet": "has data files but no node",
	} {
		dir := t.TempDir()
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		server, err := kalam.Start(t.Context(), kalam.Options{
			Logger:   slog.New(slog.DiscardHandler),
			Settings: map[string]string{"server.data": dir, "server.http": "127.0.0.1:0", "server.kafka": ""},
		})
		if err == nil {
			server.Close()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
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
