package faultfs

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// names holds the operations on a directory's entries since its last sync.
type names struct {
	dir  *os.File
	ops  []nameOp
	gone bool // the directory was removed
}

// nameOp is the creation, removal or rename of a directory entry. A rename belongs to its target
// directory.
type nameOp struct {
	seq   int
	kind  nameKind
	name  string // entry that was created or removed, or the target of a rename
	from  *names // source directory of a rename
	old   string // source name of a rename
	spare string // path of a hard link to the file that name referred to before; empty if none
	isDir bool   // the removed entry was an empty directory
}

type nameKind int

const (
	made nameKind = iota + 1
	removed
	moved
)

// dir returns the undo record of the directory at path.
func (j *journal) dir(path string) (*names, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	id, _, err := idOf(f)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if n := j.dirs[id]; n != nil {
		return n, f.Close()
	}
	n := &names{dir: f}
	j.dirs[id] = n
	return n, nil
}

// note records a completed operation.
func (j *journal) note(n *names, op nameOp) {
	j.seq++
	op.seq = j.seq
	n.ops = append(n.ops, op)
}

// spareLink creates a hard link to the file at path before its entry is removed. It returns "" if
// there is no such file.
func (j *journal) spareLink(path string) (string, error) {
	st, err := os.Lstat(path)
	if err != nil || st.IsDir() {
		return "", nil //nolint:nilerr // a missing file needs no link
	}
	j.seq++
	spare := filepath.Join(j.lost, strconv.Itoa(j.seq))
	return spare, os.Link(path, spare)
}

// syncDir makes the entries of the directory at path durable, including renames out of it.
func (j *journal) syncDir(path string) error {
	n, err := j.dir(path)
	if err != nil {
		return err
	}
	var spares []string
	for _, other := range j.dirs {
		other.ops = slices.DeleteFunc(other.ops, func(op nameOp) bool {
			done := other == n || op.from == n
			if done && op.spare != "" {
				spares = append(spares, op.spare)
			}
			return done
		})
	}
	j.discard(spares)
	return nil
}

// discard removes spare links in the background. There can be thousands, and the caller's lock
// blocks all writes.
func (j *journal) discard(spares []string) {
	if len(spares) == 0 {
		return
	}
	j.discarding.Go(func() {
		for _, path := range spares {
			_ = os.Remove(path) // close removes any that remain
		}
	})
}

// rollBackNames undoes directory operations, newest first. For each directory, it keeps a random
// prefix of about keep percent of the operations.
func (j *journal) rollBackNames(keep int, rnd *rand.Rand) error {
	type undo struct {
		dir *names
		op  nameOp
	}
	var undos []undo
	var errs []error
	for _, n := range j.sortedDirs() {
		for _, op := range n.ops[kept(len(n.ops), keep, rnd):] {
			undos = append(undos, undo{n, op})
		}
	}
	slices.SortFunc(undos, func(a, b undo) int { return cmp.Compare(b.op.seq, a.op.seq) })
	for _, u := range undos {
		errs = append(errs, u.dir.undo(u.op))
	}
	for _, n := range j.dirs {
		for _, op := range n.ops {
			if op.spare != "" {
				errs = append(errs, os.RemoveAll(op.spare))
			}
		}
		errs = append(errs, n.dir.Close())
	}
	clear(j.dirs)
	return errors.Join(errs...)
}

// kept chooses how many of n operations survive: none, all, or a prefix of random length.
func kept(n, keep int, rnd *rand.Rand) int {
	switch {
	case keep <= 0:
		return 0
	case keep >= 100:
		return n
	}
	return rnd.IntN(n + 1)
}

// sortedDirs returns the directories ordered by their first operation, so that a seed reproduces
// the same result.
func (j *journal) sortedDirs() []*names {
	var all []*names
	for _, n := range j.dirs {
		if len(n.ops) > 0 {
			all = append(all, n)
		}
	}
	slices.SortFunc(all, func(a, b *names) int { return cmp.Compare(a.ops[0].seq, b.ops[0].seq) })
	return all
}

// forget discards the undo record of a removed directory. If the removal is undone, the directory
// is restored empty, because its entries were removed earlier and those removals may be durable.
func (j *journal) forget(path string) error {
	n, err := j.dir(path)
	if err != nil {
		return err
	}
	id, _, err := idOf(n.dir)
	if err != nil {
		return err
	}
	var spares []string
	for _, op := range n.ops {
		if op.spare != "" {
			spares = append(spares, op.spare)
		}
	}
	j.discard(spares)
	n.ops, n.gone = nil, true
	delete(j.dirs, id)
	return n.dir.Close()
}

// undo reverts one operation. If the creation of the parent directory has been undone, the entry no
// longer exists.
func (n *names) undo(op nameOp) error {
	switch op.kind {
	case made:
		return os.RemoveAll(n.path(op.name))
	case removed:
		if op.isDir {
			return os.Mkdir(n.path(op.name), 0o755)
		}
		return os.Link(op.spare, n.path(op.name))
	case moved:
		if op.from.gone {
			return nil
		}
		if err := unix.Renameat(int(n.dir.Fd()), op.name, int(op.from.dir.Fd()), op.old); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("move %s back: %w", op.name, err)
		}
		if op.spare != "" {
			return os.Link(op.spare, n.path(op.name))
		}
	}
	return nil
}

// path returns a path to an entry through the directory's descriptor, which stays valid if the
// directory is renamed.
func (n *names) path(name string) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", n.dir.Fd(), name)
}
