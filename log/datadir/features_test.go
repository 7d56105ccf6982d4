package datadir

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/layout"
)

func TestDirectoryOfAHigherVersionIsRefused(t *testing.T) {
	dir := t.TempDir()
	state, err := OpenFeatures(vfs.Default, dir, feature.None)
	if err == nil {
		err = state.Prepare(feature.Latest)
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, err := OpenFeatures(vfs.Default, dir, feature.Latest); err != nil {
		t.Errorf("with the same version: %v", err)
	}
	if _, err := OpenFeatures(vfs.Default, dir, feature.Base); err == nil || !strings.Contains(err.Error(), "cluster.max_feature_version is 1") {
		t.Errorf("with a lower limit: %v", err)
	}
	path, newer := filepath.Join(dir, layout.FeaturesFile), []byte(encodeFeatures(feature.Latest+1))
	if err := os.WriteFile(path, newer, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenFeatures(vfs.Default, dir, feature.Latest+1); err == nil || !strings.Contains(err.Error(), "run a newer release") {
		t.Errorf("of a newer release: %v", err)
	}
	for i := range newer {
		damaged := bytes.Clone(newer)
		damaged[i] ^= 1
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenFeatures(vfs.Default, dir, feature.None); !errors.As(err, new(*fileio.CorruptionError)) {
			t.Errorf("with byte %d changed: %v", i, err)
		}
	}
}
