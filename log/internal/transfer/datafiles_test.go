package transfer

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log/internal/types"
)

// fakeFiles are data files that take no space.
type fakeFiles struct {
	mu    sync.Mutex
	named map[string]int64
}

func (f *fakeFiles) Named(types.GroupID) (map[string]int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.named), nil
}

func (f *fakeFiles) Delete(path string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.named, path)
	return nil
}

func TestDataFilesThatTheLeaderLacksAreDeleted(t *testing.T) {
	t.Parallel()
	files := &fakeFiles{named: map[string]int64{"kept": 1, "dropped": 2}}
	o := &Options{FS: vfs.Default, Dir: t.TempDir(), DataFiles: files}
	applying := func() types.Index { return 3 }
	leaders := map[string]int64{"kept": 1, "new": 4}
	if err := errors.Join(o.trimFiles(&offer{Index: 100}, applying), o.trimFiles(&offer{Index: 1, Files: leaders}, applying)); err != nil || len(files.named) != 2 {
		t.Errorf("after an offer without files and an old one: %v, %v", files.named, err)
	}
	newer := &offer{Index: 100, Files: leaders}
	if err := o.trimFiles(newer, applying); err != nil || !maps.Equal(files.named, map[string]int64{"kept": 1}) {
		t.Errorf("%v are left, %v", files.named, err)
	}
	if err := os.WriteFile(filepath.Join(o.Dir, "kept"), nil, 0o600); err != nil || o.missingFileBytes(newer) != 4 {
		t.Errorf("%d bytes are missing, %v", o.missingFileBytes(newer), err)
	}
}
