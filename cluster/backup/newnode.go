package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// CheckNewNode refuses to create a node in a directory that contains a backup or files of another
// node. The new node would not know these files, and would delete or overwrite them. A directory
// that already belongs to a node is accepted.
func CheckNewNode(dir string) error {
	if _, err := log.ReadIdentity(dir); !errors.Is(err, fs.ErrNotExist) {
		return nil // opening the node reports any other error
	}
	for _, name := range []string{descriptionFile, journalFile} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return fmt.Errorf("%s is a backup, not a data directory: restore it into an empty "+
				"directory with \"kalam restore\"", dir)
		}
	}
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read data directory: %w", err)
	}
	for _, e := range entries {
		if !isRestored(e.Name()) && !log.MayHoldSegments(e.Name()) {
			continue
		}
		folder := filepath.Join(dir, e.Name())
		if info, err := os.Stat(folder); err != nil || !info.IsDir() {
			continue
		}
		files, err := objstore.NewDir(vfs.Default, dir).List(e.Name())
		if err != nil {
			return err
		}
		if slices.ContainsFunc(files, func(f string) bool { return e.Name() != manifest.DataFolder || manifest.IsDataFile(f) }) {
			return fmt.Errorf("%s has data files but no node, and a new node would delete them: move "+
				"the files out of %s, or use an empty directory", dir, folder)
		}
	}
	return nil
}
