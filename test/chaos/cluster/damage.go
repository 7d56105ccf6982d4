package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Damage corrupts a file of a stopped node and returns a description of the damage. The file is
// chosen at random among those whose path in the data directory contains kind. The location in the
// file is also random.
func (n *Node) Damage(kind string, rnd *rand.Rand, do func(*os.File, *rand.Rand) (string, error)) (string, error) {
	files, err := n.files(kind)
	if err != nil {
		return "", err
	}
	if len(files) == 0 {
		return "", fmt.Errorf("node %d has no file with data in %s", n.ID, kind)
	}
	path := files[rnd.IntN(len(files))]
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	what, err := do(f, rnd)
	rel, _ := filepath.Rel(n.data(), path)
	return what + " of " + rel, errors.Join(err, f.Sync(), f.Close())
}

// DamageSegment flips a bit in the first segment of the newest table while the node is running, and
// returns a description of the damage. The segment is sealed, and no part of it is cached in
// memory.
func (n *Node) DamageSegment(rnd *rand.Rand) (string, error) {
	files, err := n.files("segments")
	if err != nil {
		return "", err
	}
	newest, path := 0, ""
	for _, file := range files {
		table, err := strconv.Atoi(filepath.Base(filepath.Dir(filepath.Dir(file))))
		if err == nil && table > newest && strings.HasSuffix(file, "/00000000000000000000.log") {
			newest, path = table, file
		}
	}
	if path == "" {
		return "", fmt.Errorf("node %d has no segment", n.ID)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	what, err := FlipBit(f, rnd)
	rel, _ := filepath.Rel(n.data(), path)
	return what + " of " + rel, errors.Join(err, f.Sync(), f.Close())
}

// files returns the sorted paths of the files that hold data and whose path contains kind. The node
// may be running. Files that are deleted concurrently are omitted.
func (n *Node) files(kind string) (files []string, err error) {
	err = filepath.WalkDir(n.data(), func(path string, e fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		if rel, _ := filepath.Rel(n.data(), path); info.Size() > 64 && strings.Contains(rel, kind) {
			files = append(files, path)
		}
		return nil
	})
	slices.Sort(files)
	return files, err
}

// FlipBit inverts one bit of a nonzero byte. It avoids zero bytes, because preallocated space holds
// no data.
func FlipBit(f *os.File, rnd *rand.Rand) (string, error) {
	st, err := f.Stat()
	if err != nil {
		return "", err
	}
	var b [1]byte
	var at int64
	for range 10_000 {
		at = rnd.Int64N(st.Size())
		if _, err := f.ReadAt(b[:], at); err != nil {
			return "", err
		}
		if b[0] != 0 {
			break
		}
	}
	bit := rnd.IntN(8)
	b[0] ^= 1 << bit
	_, err = f.WriteAt(b[:], at)
	return fmt.Sprintf("bit %d of byte %d flipped", bit, at), err
}

// Truncate truncates a file to a random length.
func Truncate(f *os.File, rnd *rand.Rand) (string, error) {
	st, err := f.Stat()
	if err != nil {
		return "", err
	}
	size := rnd.Int64N(st.Size())
	return fmt.Sprintf("cut from %d to %d bytes", st.Size(), size), f.Truncate(size)
}

// Backup copies the data of a stopped node for a later Restore.
func (n *Node) Backup() error {
	return errors.Join(n.DropBackup(), os.CopyFS(n.backup(), os.DirFS(n.data())))
}

// Restore replaces the node's data with the copy made by Backup.
func (n *Node) Restore() error {
	if err := n.Wipe(); err != nil {
		return err
	}
	return errors.Join(os.CopyFS(n.data(), os.DirFS(n.backup())), n.DropBackup())
}

// DropBackup removes the copy made by Backup.
func (n *Node) DropBackup() error { return os.RemoveAll(n.backup()) }

func (n *Node) backup() string { return filepath.Join(n.dir, "backup") }
