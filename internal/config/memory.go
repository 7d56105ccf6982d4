package config

import (
	"github.com/KimMachineGun/automemlimit/memlimit"

	"kalamlog.dev/kalam/internal/format/size"
)

// AvailableMemory returns the memory limit of this process's cgroup (version 1 or 2) or the memory
// of the machine, whichever is less, or 0 if neither is known.
func AvailableMemory() size.Bytes {
	var least uint64
	for _, source := range []memlimit.Provider{memlimit.FromCgroup, memlimit.FromSystem} {
		if n, err := source(); err == nil && (least == 0 || n < least) {
			least = n
		}
	}
	if least == 0 {
		return 0
	}
	return max(size.Bytes(least)&^(1<<20-1), leastMemory)
}

// leastMemory is the smallest valid limits.memory.
const leastMemory = 256 << 20

// mostCache is the largest default of storage.cache.
const mostCache = 64 << 30

// Share returns the given fraction of Memory in whole MiB, but at least 1 MiB and at most most.
func (l Limits) Share(divisor int, most size.Bytes) size.Bytes {
	if l.Memory == 0 {
		return most
	}
	return min(max(l.Memory/size.Bytes(divisor)&^(1<<20-1), 1<<20), most)
}

// fitMemory lowers the budgets that are not set to their shares of Limits.Memory. Only the cache
// also grows with it.
func (c *Config) fitMemory(isSet func(name string) bool) {
	for _, b := range []struct {
		name    string
		budget  *size.Bytes
		divisor int
		least   size.Bytes
	}{
		{"limits.query_memory", &c.Limits.QueryMemory, 4, max(c.Limits.MemoryPerQuery, 64<<20)},
		{"limits.subscribers", &c.Limits.Subscribers, 16, 0},
		{"storage.cache", &c.Storage.Cache, 32, 0},
		{"storage.undo_bytes", &c.Storage.UndoBytes, 16, 0},
	} {
		if !isSet(b.name) {
			*b.budget = max(c.Limits.Share(b.divisor, *b.budget), min(b.least, *b.budget))
		}
	}
	if !isSet("storage.cache") {
		spare := c.Limits.Memory - max(c.Limits.QueryMemory, 1<<30)
		c.Storage.Cache = max(c.Storage.Cache, min(spare/8&^(1<<20-1), mostCache))
	}
}

// GoMemory returns the soft limit for Go's runtime, or 0 for none. It is what DuckDB, the state
// store and the program's code leave of Limits.Memory, but at least a quarter of it.
func (c Config) GoMemory() size.Bytes {
	l := c.Limits
	const code = 32 << 20
	memtables, reserve := l.Memory/16, l.Memory/16
	return max(l.Memory-l.QueryMemory-c.Storage.Cache-memtables-reserve-code, l.Memory/4)
}

// RequestMemory returns the budget for requests and live results, or 0 for none. It is half of
// GoMemory; other budgets and garbage take the rest.
func (c Config) RequestMemory() size.Bytes { return c.GoMemory() / 2 }
