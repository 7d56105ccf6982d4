package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/datadir"
)

// A backup directory has descriptionFile once it is finished, and journalFile until then.
const (
	descriptionFile = "backup.json"
	journalFile     = "backup.unfinished"
	unfinished      = ".tmp" // suffix of a part being fetched
	formatVersion   = 2

	// unversionedFormat is kept for the backups of releases without feature versions, so that they
	// can restore them. They refuse formatVersion.
	unversionedFormat = 1
)

// envelope is what descriptionFile holds.
type envelope struct {
	Format int             `json:"format"`
	Sha256 string          `json:"sha256"` // of Backup as it stands, hexadecimal
	Backup json.RawMessage `json:"backup"` // wire.Backup; every part has its size and checksum
}

// MissingError reports a location without a backup.
type MissingError string

func (e MissingError) Error() string { return string(e) }

// DamagedError reports a file of a backup that is not as it was written.
type DamagedError struct {
	Path string
	Err  error
}

func (e *DamagedError) Error() string {
	return fmt.Sprintf("the backup is damaged: %s: %v", e.Path, e.Err)
}

func (e *DamagedError) Unwrap() error { return e.Err }

// writeDescription makes b durable as the description of the backup in dir: it is finished.
func writeDescription(dir string, b wire.Backup) error {
	raw, err := encodeDescription(b)
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(dir, descriptionFile), raw)
}

func encodeDescription(b wire.Backup) ([]byte, error) {
	body, err := json.Marshal(b)
	if err != nil {
		return nil, fmt.Errorf("encode description: %w", err)
	}
	sum := sha256.Sum256(body)
	format := formatVersion
	if b.FeatureVersion == 0 {
		format = unversionedFormat
	}
	raw, err := json.Marshal(envelope{Format: format, Sha256: hex.EncodeToString(sum[:]), Backup: body})
	if err != nil {
		return nil, fmt.Errorf("encode description: %w", err)
	}
	return append(raw, '\n'), nil
}

// readDescription reads the description of the backup in a directory.
func readDescription(dir string) (wire.Backup, error) {
	path := filepath.Join(dir, descriptionFile)
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if _, err := os.Stat(filepath.Join(dir, journalFile)); err == nil {
			return wire.Backup{}, fmt.Errorf("the backup in %s is not finished: run \"kalam backup %s\" again to go on", dir, dir)
		}
		return wire.Backup{}, MissingError(dir + " is no backup: it has no " + descriptionFile)
	}
	if err != nil {
		return wire.Backup{}, fmt.Errorf("read description: %w", err)
	}
	return parseDescription(raw, dir, path)
}

// parseDescription decodes the description at path of the backup in dir.
func parseDescription(raw []byte, dir, path string) (wire.Backup, error) {
	b, err := decodeDescription(raw)
	if err != nil {
		return wire.Backup{}, &DamagedError{Path: path, Err: err}
	}
	if v := feature.Version(b.FeatureVersion); v > feature.Latest {
		return wire.Backup{}, &feature.TooNewError{What: "the backup in " + dir, Has: v, Supported: feature.Latest}
	}
	return b, nil
}

func decodeDescription(raw []byte) (wire.Backup, error) {
	var e envelope
	var b wire.Backup
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(&e); err != nil {
		return b, err
	}
	if e.Format != formatVersion && e.Format != unversionedFormat {
		return b, fmt.Errorf("format %d is not known, was it written by a newer release?", e.Format)
	}
	if sum := sha256.Sum256(e.Backup); hex.EncodeToString(sum[:]) != e.Sha256 {
		return b, errors.New("wrong checksum")
	}
	if err := json.Unmarshal(e.Backup, &b); err != nil {
		return b, err
	}
	return b, checkDescription(b)
}

// checkDescription refuses what could make a reader leave the directory, or miss something.
func checkDescription(b wire.Backup) error {
	if _, err := log.ParsePosition(b.Position); err != nil {
		return err
	}
	seen := map[string]bool{}
	for _, p := range b.Parts {
		if !validPart(p.Name) || seen[p.Name] {
			return fmt.Errorf("%q is no name of a part", p.Name)
		}
		seen[p.Name] = true
	}
	if b.Groups < 0 || b.Groups > datadir.MaxGroups || b.AddedGroups < 0 || b.AddedGroups >= max(b.Groups, 1) {
		return fmt.Errorf("%d Raft groups", b.Groups)
	}
	for i := range max(b.Groups, 1) {
		if name := statePartOf(log.GroupID(i + 1)); !seen[name] {
			return fmt.Errorf("it has no part %s", name)
		}
	}
	return nil
}

func validPart(name string) bool {
	clean := filepath.ToSlash(filepath.Clean(filepath.FromSlash(name)))
	return filepath.IsLocal(filepath.FromSlash(name)) && clean == name && name != "." && name != descriptionFile && name != journalFile
}

// writeFile durably makes path, or replaces it.
func writeFile(path string, data []byte) error {
	tmp := path + unfinished
	if _, _, err := writeSynced(tmp, bytes.NewReader(data)); err != nil {
		return err
	}
	if err := os.Rename(tmp, path); err != nil {
		return err
	}
	return durable.SyncDir(vfs.Default, filepath.Dir(path))
}

// makeFolder makes a folder below root and the names on the way to it durable.
func makeFolder(root, path string) error {
	if _, err := os.Stat(path); err == nil || path == root {
		return nil
	}
	if err := makeFolder(root, filepath.Dir(path)); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.SyncDir(vfs.Default, filepath.Dir(path))
}
