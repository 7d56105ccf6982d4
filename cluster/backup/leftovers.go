package backup

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// Names in a data directory that neither log nor manifest creates.
const (
	clockFile   = "CLOCK" // from the restores of earlier releases
	stateFolder = "state" // the storage backend
	tempFolder  = "tmp"   // the server's temporary files
)

// isRestored reports whether a restore creates an entry with this name in a data directory before
// it writes datadir.IdentityFile, which is its last file.
func isRestored(name string) bool {
	if name == datadir.IdentityFile+datadir.TempSuffix {
		return true
	}
	name = strings.TrimSuffix(strings.TrimSuffix(name, datadir.TempSuffix), unfinished)
	return datadir.IsRestoredName(name) || name == manifest.DataFolder || name == clockFile || name == stateFolder
}

// checkRestoreTarget refuses a directory with an interrupted restore if it has anything that the
// restore did not make, because log.PrepareRestore would remove that too. parts are those of the
// backup: any other data file may be the only copy.
func checkRestoreTarget(dir string, parts []wire.BackupPart) error {
	if _, err := os.Stat(filepath.Join(dir, datadir.RestoreFile)); err != nil {
		return nil //nolint:nilerr // log.PrepareRestore requires an empty directory then
	}
	if _, err := os.Stat(filepath.Join(dir, datadir.IdentityFile)); err == nil {
		return fmt.Errorf("%s has both an interrupted restore and the data of a node: restore the "+
			"backup, or copy the original data directory, into an empty directory", dir)
	}
	restored := make(map[string]bool, len(parts))
	for _, p := range parts {
		restored[p.Name] = true
	}
	return refuseForeign(dir, "restore", func(name string, e fs.DirEntry) bool {
		top, _, _ := strings.Cut(name, "/")
		if !isRestored(top) || e.Name() == descriptionFile || e.Name() == journalFile {
			return false
		}
		return e.IsDir() || e.Type().IsRegular() && (top != manifest.DataFolder || restored[strings.TrimSuffix(name, ".tmp")])
	})
}

// emptyTarget is datadir.PrepareRestore, but keeps the directory's claim to the keys that an earlier
// attempt has written to Redis, so that the next one can replace them.
func emptyTarget(dir string) error {
	claims := map[string][]byte{}
	for i := range datadir.MaxGroups {
		folder := filepath.Join(datadir.GroupDir(vfs.Default, dir, log.GroupID(i+1)), stateFolder)
		for _, name := range []string{"IDENTITY", "BACKEND", "FLOOR"} { // only Redis has the first
			content, err := os.ReadFile(filepath.Join(folder, name))
			if err != nil {
				break
			}
			claims[filepath.Join(folder, name)] = content
		}
	}
	if err := datadir.PrepareRestore(dir); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(claims)) {
		if err := errors.Join(durable.MkdirAll(vfs.Default, filepath.Dir(name), 0o700), writeFile(name, claims[name])); err != nil {
			return err
		}
	}
	return nil
}

// runOrState matches the results of runName and statePartOf.
var runOrState = regexp.MustCompile(`^(` + logFolder + `/\d+/\d+/\d+-\d+|` + statePart + `(-\d+)?)$`)

// checkUnfinishedBackup refuses a directory with an interrupted backup if it has a file that the
// backup did not make, because clean would remove that too.
func checkUnfinishedBackup(dir string) error {
	return refuseForeign(dir, "backup", func(name string, e fs.DirEntry) bool {
		name = strings.TrimSuffix(name, unfinished)
		return e.IsDir() || name == journalFile || name == descriptionFile ||
			runOrState.MatchString(name) || manifest.IsDataFile(name)
	})
}

// refuseForeign returns an error that names the first entry below dir that own does not accept.
func refuseForeign(dir, command string, own func(name string, e fs.DirEntry) bool) error {
	return fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return fmt.Errorf("read %s: %w", dir, err)
		case name == datadir.LostAndFound && e.IsDir():
			return fs.SkipDir
		case name == "." || own(name, e):
			return nil
		}
		return fmt.Errorf("%s is not part of the interrupted %s in %s: move it away, or use an "+
			"empty directory", partPath(dir, name), command, dir)
	})
}

// checkNotInNode refuses a directory in one of a node's own folders, where the node deletes the
// files that it does not know.
func checkNotInNode(dir string) error {
	given, err := filepath.Abs(dir)
	if err != nil {
		return fmt.Errorf("find target directory: %w", err)
	}
	if err := checkOutsideNode(given); err != nil {
		return err
	}
	return checkLinkedOutsideNode(given)
}

// checkLinkedOutsideNode is checkOutsideNode for where the symbolic links in dir lead.
func checkLinkedOutsideNode(dir string) error {
	for at := dir; at != filepath.Dir(at); at = filepath.Dir(at) {
		if resolved, err := filepath.EvalSymlinks(at); err == nil && resolved != at {
			return checkOutsideNode(filepath.Join(resolved, strings.TrimPrefix(dir, at)))
		}
	}
	return nil
}

func checkOutsideNode(dir string) error {
	for at := dir; at != filepath.Dir(at); at = filepath.Dir(at) {
		name := filepath.Base(at)
		if !isRestored(name) && name != tempFolder && !datadir.IsTransferName(name) {
			continue
		}
		if _, err := datadir.ReadIdentity(vfs.Default, filepath.Dir(at)); err == nil {
			return fmt.Errorf("%s belongs to a node, which deletes other files there: "+
				"choose a directory outside %s", at, filepath.Dir(at))
		}
	}
	return nil
}

// CheckNewNode refuses to create a node in a directory that contains a backup or files of another
// node. The new node would not know these files, and would delete or overwrite them. A directory
// that already belongs to a node is accepted.
func CheckNewNode(dir string) error {
	if _, err := datadir.ReadIdentity(vfs.Default, dir); !errors.Is(err, fs.ErrNotExist) {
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
		if !isRestored(e.Name()) && !datadir.MayHoldSegments(e.Name()) {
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
