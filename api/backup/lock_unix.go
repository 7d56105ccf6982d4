//go:build unix

package backup

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
)

// lockTarget excludes other restores from dir until the result is closed. It locks the directory
// itself, because a repeated restore removes every file in it. A file system that cannot lock
// directories, such as NFS, is used without the lock.
func lockTarget(dir string) (io.Closer, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	if errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		f.Close()
		return nil, fmt.Errorf("another restore into %s is running: wait until it ends", dir)
	}
	return f, nil
}
