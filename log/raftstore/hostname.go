package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/system/durable"
	"kalamlog.dev/kalam/log/internal/fileio"
)

// dragonboat ties its directory to the machine's host name and to the Raft address. It stores the
// data in a subdirectory named after the host, and the file dragonboat.ds makes it reject any other
// host or address. Neither value identifies the owner of the data, and both change when a container
// is recreated. Kalam therefore records both in its own file. When one changes, it renames the
// subdirectory and removes dragonboat.ds, which dragonboat then recreates.
const (
	hostFile = "HOST"
	flagFile = "dragonboat.ds"
)

// LastAddress returns the Raft address with which dir was last opened, or "" if it is not known.
func LastAddress(dir string) string {
	noted, _ := os.ReadFile(filepath.Join(dir, hostFile))
	_, address, _ := strings.Cut(string(noted), "\n")
	return strings.TrimSpace(address)
}

// adoptHost prepares dir to be opened on this host with the given address. Every step can be
// repeated after a crash.
func adoptHost(dir, address string) error {
	host, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("read host name: %w", err)
	}
	if err := durable.MkdirAll(vfs.Default, dir, 0o755); err != nil {
		return err
	}
	now := host + "\n" + address + "\n"
	noted, err := os.ReadFile(filepath.Join(dir, hostFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case bytes.Equal(noted, []byte(now)):
		return nil
	default:
		old, _, _ := strings.Cut(string(noted), "\n")
		if err := moveHost(dir, old, host); err != nil {
			return err
		}
	}
	return fileio.ReplaceFile(vfs.Default, filepath.Join(dir, hostFile), []byte(now))
}

func moveHost(dir, old, host string) error {
	if err := os.Remove(filepath.Join(dir, flagFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if old == host || old == "" || old != filepath.Base(old) {
		return nil
	}
	err := os.Rename(filepath.Join(dir, old), filepath.Join(dir, host))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return durable.SyncDir(vfs.Default, dir)
}
