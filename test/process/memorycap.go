package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
)

// MemoryCap is a cgroup that limits the memory of its processes. The kernel kills one that exceeds
// it.
type MemoryCap struct {
	dir    string
	events string // the file that counts the kills
}

// NewMemoryCap creates a cgroup below that of the caller. It needs root, and with cgroup version 2
// a delegated memory controller.
func NewMemoryCap(bytes int64) (*MemoryCap, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	size := strconv.FormatInt(bytes, 10)
	var parent, limit, swapLimit, swap, events string
	if m := regexp.MustCompile(`:memory:(.*)`).FindSubmatch(own); m != nil {
		parent, limit, swapLimit, swap, events = "memory"+string(m[1]), "memory.limit_in_bytes", "memory.memsw.limit_in_bytes", size, "memory.oom_control"
	} else if m := regexp.MustCompile(`0::(.*)`).FindSubmatch(own); m != nil {
		parent, limit, swapLimit, swap, events = string(m[1]), "memory.max", "memory.swap.max", "0", "memory.events"
	} else {
		return nil, errors.New("the process is in no memory cgroup")
	}
	dir, err := os.MkdirTemp(filepath.Join("/sys/fs/cgroup", parent), "kalam-test-")
	if err != nil {
		return nil, fmt.Errorf("create a cgroup: %w", err)
	}
	c := &MemoryCap{dir: dir, events: events}
	if err := c.set(limit, size); err != nil {
		return nil, errors.Join(err, c.Remove())
	}
	_ = c.set(swapLimit, swap) // the file is absent if the kernel does not account for swap
	return c, nil
}

// set writes to a file of the cgroup. It creates none, because a plain directory would accept that.
func (c *MemoryCap) set(file, value string) error {
	f, err := os.OpenFile(filepath.Join(c.dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// Add moves a process into the cgroup. The memory that it already uses is not counted.
func (c *MemoryCap) Add(pid int) error { return c.set("cgroup.procs", strconv.Itoa(pid)) }

// Kills returns how many processes the kernel has killed for lack of memory.
func (c *MemoryCap) Kills() (int, error) {
	events, err := os.ReadFile(filepath.Join(c.dir, c.events))
	if err != nil {
		return 0, err
	}
	m := regexp.MustCompile(`(?m)^oom_kill (\d+)$`).FindSubmatch(events)
	if m == nil {
		return 0, fmt.Errorf("%s does not count kills", c.events)
	}
	return strconv.Atoi(string(m[1]))
}

// Remove deletes the cgroup. Its processes must have exited.
func (c *MemoryCap) Remove() error { return os.Remove(c.dir) }
