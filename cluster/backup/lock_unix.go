//go:build unix

package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
)

// lockTarget excludes other backups and restores from dir until the result is closed. It locks the
// directory itself, because a repeated command removes files in it. A file system that cannot lock
// directories, such as NFS, is used without the lock.
func lockTarget(dir string) (io.Closer, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("open target directory: %w", err)
	}
	if errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		f.Close()
		return nil, fmt.Errorf("another backup or restore into %s is running: wait until it ends", dir)
	}
	return f, nil
}
