package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/flusher/objstore"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
)

// CheckNewNode refuses to create a node in a directory that contains a backup or the data files of
// another node. The new node would not know these files, and would delete them as orphans. A
// directory that already belongs to a node is accepted.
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
	files, err := objstore.NewDir(vfs.Default, dir).List(manifest.DataFolder)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(files, manifest.IsDataFile) {
		return fmt.Errorf("%s has data files but no node, and a new node would delete them: move "+
			"the files out of %s, or use an empty directory", dir, filepath.Join(dir, manifest.DataFolder))
	}
	return nil
}
