package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log/internal/fileio"
	"kalamlog.dev/kalam/log/internal/layout"
)

func encodeFeatures(v feature.Version) string {
	return fmt.Sprintf("kalam features %d %08x\n", v, fileio.Checksum(0, []byte(v.String())))
}

// OpenFeatures returns the feature state of the node that has its data in dir and announces
// versions up to limit, or all of this release if limit is feature.None. It changes nothing in dir.
// The error is a *feature.TooNewError if dir has a higher version.
func OpenFeatures(files vfs.FS, dir string, limit feature.Version) (*feature.State, error) {
	if limit == feature.None || limit > feature.Latest {
		limit = feature.Latest
	}
	path := filepath.Join(dir, layout.FeaturesFile)
	stored, err := readFeatures(files, path)
	if err != nil {
		return nil, err
	}
	if stored > limit {
		return nil, &feature.TooNewError{What: "the data directory " + dir, Has: stored, Supported: limit}
	}
	store := func(v feature.Version) error { return fileio.ReplaceFile(files, path, []byte(encodeFeatures(v))) }
	return feature.NewState(feature.Options{Max: limit, Stored: stored, Store: store}), nil
}

func readFeatures(files vfs.FS, path string) (feature.Version, error) {
	data, err := fileio.ReadFile(files, path)
	if errors.Is(err, fs.ErrNotExist) {
		return feature.Base, nil
	}
	if err != nil {
		return feature.None, fmt.Errorf("read feature version: %w", err)
	}
	number, _, _ := strings.Cut(strings.TrimPrefix(string(data), "kalam features "), " ")
	v, err := feature.Parse(number)
	if err != nil || string(data) != encodeFeatures(v) {
		return feature.None, &fileio.CorruptionError{Path: path, Err: errors.New("wrong checksum")}
	}
	return v, nil
}

// IsUnversioned reports whether dir was last used by a release without feature versions. Such a
// release can open it until WriteIdentity is called.
func IsUnversioned(files vfs.FS, dir string) (bool, error) {
	data, err := fileio.ReadFile(files, filepath.Join(dir, IdentityFile))
	if errors.Is(err, fs.ErrNotExist) {
		_, err := firstRelease(files, dir)
		return err == nil, nil
	}
	if err != nil {
		return false, fmt.Errorf("read identity: %w", err)
	}
	return strings.HasPrefix(string(data), unversionedHeading), nil
}

// MarkVersioned keeps releases without feature versions out of dir from now on.
func MarkVersioned(files vfs.FS, dir string) error {
	unversioned, err := IsUnversioned(files, dir)
	if err != nil || !unversioned {
		return err
	}
	id, err := ReadIdentity(files, dir)
	if err != nil {
		return err
	}
	return writeIdentity(files, dir, id)
}
