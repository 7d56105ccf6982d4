package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
)

func TestBackupNeedsItsFeatureVersion(t *testing.T) {
	for _, c := range []struct {
		version         feature.Version
		format, refusal string
	}{
		{feature.None, `{"format":1,`, ""},
		{feature.Latest, `{"format":2,`, ""},
		{feature.Latest + 1, `{"format":2,`, "run a newer release"},
	} {
		dir := t.TempDir()
		b := wire.Backup{Position: "1:1", FeatureVersion: uint32(c.version), Parts: []wire.BackupPart{{Name: statePartOf(1)}}}
		if err := writeDescription(dir, b); err != nil {
			t.Fatal(err)
		}
		if raw, err := os.ReadFile(filepath.Join(dir, descriptionFile)); err != nil || !strings.HasPrefix(string(raw), c.format) {
			t.Errorf("version %d is written as %s: %v", c.version, raw, err)
		}
		if _, err := readDescription(dir); (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("version %d is read with %v", c.version, err)
		}
	}
}
