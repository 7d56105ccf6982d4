package faultfs

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// ErrUnavailable reports that this process cannot mount the file system, because it is not root or
// the kernel does not support FUSE.
var ErrUnavailable = errors.New("faultfs: needs root and /dev/fuse")

// cacheFor is how long the kernel may cache names and attributes. Caching is safe because nothing
// else modifies the backing directory.
const cacheFor = time.Minute

// FS is a mounted file system. Its methods are safe for concurrent use, except PowerOn and Unmount.
type FS struct {
	mount, backing string
	server         *fuse.Server

	mu      sync.Mutex // held during every modifying operation
	journal *journal
	faults  faults
	slowest time.Duration // longest modifying operation since the last call to Slowest
}

// Available returns nil if Mount can work on this machine, or an error that explains why not.
func Available() error {
	if os.Geteuid() != 0 {
		return fmt.Errorf("%w: not root", ErrUnavailable)
	}
	f, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return f.Close()
}

// Mount mounts the directory backing at mount. Both directories must exist. The existing contents
// of backing count as synced. The directory backing + ".lost" keeps deleted files for as long as a
// power loss could restore them.
func Mount(mount, backing string) (*FS, error) {
	if err := Available(); err != nil {
		return nil, err
	}
	j, err := newJournal(backing + ".lost")
	if err != nil {
		return nil, err
	}
	f := &FS{mount: mount, backing: backing, journal: j, faults: faults{room: unlimited}}
	if err := f.serve(); err != nil {
		return nil, errors.Join(err, j.close())
	}
	return f, nil
}

func (f *FS) serve() error {
	var st syscall.Stat_t
	if err := syscall.Stat(f.backing, &st); err != nil {
		return fmt.Errorf("find %s: %w", f.backing, err)
	}
	data := &fs.LoopbackRoot{Path: f.backing, Dev: st.Dev}
	root := &node{LoopbackNode: fs.LoopbackNode{RootData: data}, fs: f}
	data.RootNode = root
	timeout := cacheFor
	server, err := fs.Mount(f.mount, root, &fs.Options{
		AttrTimeout:  &timeout,
		EntryTimeout: &timeout,
		MountOptions: fuse.MountOptions{
			FsName: f.backing, Name: "faultfs", DirectMountStrict: true, DisableXAttrs: true, MaxWrite: 1 << 20,
			Options: []string{"default_permissions"},
			// A reply of MaxWrite bytes does not fit in a pipe, and go-fuse would log each one.
			DisableSplice: true,
		},
	})
	if err != nil {
		return fmt.Errorf("mount %s: %w", f.mount, err)
	}
	f.server = server
	return nil
}

// PowerOff simulates a power loss. No more data reaches the disk, and every write and sync fails.
// Kill the processes that use the file system, then call PowerOn.
func (f *FS) PowerOff() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults.off = true
}

// PowerOn discards the data that was unsynced at the power loss, except for about keep percent, and
// remounts the file system. No process may have a file open.
func (f *FS) PowerOn(keep int, rnd *rand.Rand) error {
	if err := f.unmount(); err != nil {
		return err
	}
	f.mu.Lock()
	err := f.journal.rollBack(keep, rnd)
	f.faults = faults{room: unlimited}
	f.mu.Unlock()
	if err != nil {
		return err
	}
	return f.serve()
}

// Unsynced returns the number of pages and directory operations that a power loss could discard.
func (f *FS) Unsynced() (pages, names int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.journal.size()
}

// Unmount unmounts the file system. The backing directory keeps all written data, synced or not.
func (f *FS) Unmount() error {
	return errors.Join(f.unmount(), f.journal.close())
}

// unmount waits briefly for processes that were just killed. If the mount is still busy, it is
// detached and disappears when its last user exits.
func (f *FS) unmount() error {
	err := syscall.Unmount(f.mount, 0)
	for wait := time.Millisecond; errors.Is(err, syscall.EBUSY) && wait < time.Second; wait *= 2 {
		<-time.After(wait)
		err = syscall.Unmount(f.mount, 0)
	}
	if errors.Is(err, syscall.EBUSY) {
		err = syscall.Unmount(f.mount, syscall.MNT_DETACH)
	} else {
		f.server.Wait()
	}
	if err != nil {
		return fmt.Errorf("unmount %s: %w", f.mount, err)
	}
	return nil
}
