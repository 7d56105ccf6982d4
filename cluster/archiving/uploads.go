package archiving

import "sync"

// rememberedUploads bounds each generation of uploads, to a few megabytes.
const rememberedUploads = 1 << 15

// uploads has the sizes of the last objects that this process has stored, because the archive does
// not record them. It is safe for concurrent use.
type uploads struct {
	mu            sync.Mutex
	recent, older map[string]int64 // by key
}

func (u *uploads) add(key string, size int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.recent == nil || len(u.recent) >= rememberedUploads {
		u.recent, u.older = map[string]int64{}, u.recent
	}
	u.recent[key] = size
	delete(u.older, key)
}

// isWhole reports whether an object of this size may be complete. No object is empty.
func (u *uploads) isWhole(key string, size int64) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return size >= max(1, u.recent[key], u.older[key])
}
