package simulation

import (
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// disk is a file system in memory that can lose what was not synced, between any two changes.
type disk struct {
	*vfs.MemFS

	mu        sync.Mutex // held during each change
	countdown int        // changes until alarm is called; 0: never
	alarm     func()
}

func newDisk() *disk { return &disk{MemFS: vfs.NewCrashableMem()} }

// after calls f just before the nth change from now, on the goroutine that makes it. With n = 0, it
// cancels the previous call.
func (d *disk) after(n int, f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.countdown, d.alarm = n, f
}

// change begins a change, and returns the function that ends it.
func (d *disk) change() (end func()) {
	d.mu.Lock()
	if d.countdown--; d.countdown == 0 {
		alarm := d.alarm
		d.mu.Unlock()
		alarm()
		d.mu.Lock()
	}
	return d.mu.Unlock
}

// crash returns what a restart finds: all that was synced, and the latest contents of about
// keptPercent of the other files and directories. After a process is killed, that is 100.
func (d *disk) crash(keptPercent int, rng *rand.Rand) (*disk, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	err := d.writeBack("/", func() bool { return rng.IntN(100) < keptPercent })
	return &disk{MemFS: d.CrashClone(vfs.CrashCloneCfg{})}, err
}

// writeBack syncs some of the files and directories in a tree.
func (d *disk) writeBack(path string, chosen func() bool) error {
	f, err := d.MemFS.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if chosen() {
		err = f.Sync()
	}
	if info, _ := f.Stat(); info.IsDir() {
		names, _ := d.List(path)
		slices.Sort(names)
		for _, name := range names {
			err = errors.Join(err, d.writeBack(d.PathJoin(path, name), chosen))
		}
	}
	return err
}

func (d *disk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	defer d.change()()
	return d.wrap(d.MemFS.Create(name, c))
}

func (d *disk) Open(name string, o ...vfs.OpenOption) (vfs.File, error) {
	return d.wrap(d.MemFS.Open(name, o...))
}

func (d *disk) OpenDir(name string) (vfs.File, error) { return d.wrap(d.MemFS.OpenDir(name)) }

func (d *disk) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	defer d.change()()
	return d.wrap(d.MemFS.OpenReadWrite(name, c, o...))
}

func (d *disk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	defer d.change()()
	return d.wrap(d.MemFS.ReuseForWrite(from, to, c))
}

func (d *disk) Link(from, to string) error {
	defer d.change()()
	return d.MemFS.Link(from, to)
}

func (d *disk) Rename(from, to string) error {
	defer d.change()()
	return d.MemFS.Rename(from, to)
}

func (d *disk) Remove(name string) error {
	defer d.change()()
	return d.MemFS.Remove(name)
}

func (d *disk) RemoveAll(name string) error {
	defer d.change()()
	return d.MemFS.RemoveAll(name)
}

func (d *disk) MkdirAll(name string, mode os.FileMode) error {
	defer d.change()()
	return d.MemFS.MkdirAll(name, mode)
}

func (d *disk) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return diskFile{f, d}, nil
}

type diskFile struct {
	vfs.File
	disk *disk
}

func (f diskFile) Write(p []byte) (int, error) {
	defer f.disk.change()()
	return f.File.Write(p)
}

func (f diskFile) WriteAt(p []byte, offset int64) (int, error) {
	defer f.disk.change()()
	return f.File.WriteAt(p, offset)
}

func (f diskFile) Sync() error {
	defer f.disk.change()()
	return f.File.Sync()
}

func (f diskFile) SyncData() error { return f.Sync() }
