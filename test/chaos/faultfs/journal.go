package faultfs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
)

// fileID identifies a backing file or directory independently of its name.
type fileID struct{ dev, ino uint64 }

// journal is an undo log for unsynced changes. It holds the old content of pages and the operations
// on directory entries. The caller is responsible for locking.
type journal struct {
	lost  string // directory that keeps deleted files
	files map[fileID]*pages
	dirs  map[fileID]*names
	seq   int

	discarding sync.WaitGroup
}

func newJournal(lost string) (*journal, error) {
	if err := os.RemoveAll(lost); err != nil {
		return nil, fmt.Errorf("clear %s: %w", lost, err)
	}
	if err := os.Mkdir(lost, 0o700); err != nil {
		return nil, fmt.Errorf("make %s: %w", lost, err)
	}
	return &journal{lost: lost, files: map[fileID]*pages{}, dirs: map[fileID]*names{}}, nil
}

// idOf returns the ID and size of an open file.
func idOf(f *os.File) (fileID, int64, error) {
	var st syscall.Stat_t
	if err := syscall.Fstat(int(f.Fd()), &st); err != nil {
		return fileID{}, 0, err
	}
	return fileID{st.Dev, st.Ino}, st.Size, nil
}

// file returns the undo record of an open file. If there is none, it creates one, and the file's
// current content counts as synced.
func (j *journal) file(f *os.File) (*pages, error) {
	id, size, err := idOf(f)
	if err != nil {
		return nil, err
	}
	if p := j.files[id]; p != nil {
		return p, nil
	}
	// Open a separate descriptor, which is always readable and outlives the writer's descriptor.
	own, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", f.Fd()), os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	p := &pages{file: own, synced: size, old: map[int64][]byte{}}
	j.files[id] = p
	return p, nil
}

// syncFile makes the content of an open file durable.
func (j *journal) syncFile(f *os.File) error {
	id, _, err := idOf(f)
	if err != nil {
		return err
	}
	if p := j.files[id]; p != nil {
		delete(j.files, id)
		return p.file.Close()
	}
	return nil
}

func (j *journal) size() (pages, names int) {
	for _, p := range j.files {
		pages += len(p.old)
	}
	for _, n := range j.dirs {
		names += len(n.ops)
	}
	return pages, names
}

// rollBack reverts the backing directory to a state that a power loss could leave, and clears the
// journal.
func (j *journal) rollBack(keep int, rnd *rand.Rand) error {
	j.discarding.Wait()
	var errs []error
	for _, p := range sortedFiles(j.files) {
		errs = append(errs, p.rollBack(keep, rnd), p.file.Close())
	}
	clear(j.files)
	errs = append(errs, j.rollBackNames(keep, rnd))
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("drop what was not synced: %w", err)
	}
	return nil
}

func (j *journal) close() error {
	j.discarding.Wait()
	var errs []error
	for _, p := range j.files {
		errs = append(errs, p.file.Close())
	}
	for _, n := range j.dirs {
		errs = append(errs, n.dir.Close())
	}
	clear(j.files)
	clear(j.dirs)
	return errors.Join(append(errs, os.RemoveAll(j.lost))...)
}
