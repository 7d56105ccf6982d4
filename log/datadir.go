package log

import (
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
)

// MakeDataDir creates a data directory that only its owner can access, because it will contain the
// rows of all users and their password hashes. An existing empty directory is restricted in the same
// way, unless it belongs to another user or has the sticky or set-group-ID bit, which mean that it
// is shared on purpose.
func MakeDataDir(dir string) error {
	if err := durable.MkdirAll(vfs.Default, dir, 0o700); err != nil {
		return fmt.Errorf("make data directory: %w", err)
	}
	info, err := os.Stat(dir)
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	used := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return e.Name() != LostAndFound })
	if !used && info.Mode()&(fs.ModeSticky|fs.ModeSetgid) == 0 {
		_ = os.Chmod(dir, 0o700) // the server warns about a directory that remains open
	}
	return nil
}
