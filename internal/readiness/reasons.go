package readiness

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// Reasons holds at most one reason for each key, which names the part that waits. The zero value
// is empty, and a nil *Reasons discards everything. It is safe for concurrent use.
type Reasons struct {
	mu    sync.Mutex
	byKey map[string]string
}

// Set records a reason, such as "waiting for a leader", and replaces the previous one of key.
func (r *Reasons) Set(key, format string, args ...any) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byKey == nil {
		r.byKey = make(map[string]string)
	}
	r.byKey[key] = fmt.Sprintf(format, args...)
}

// Clear removes the reason of key, if there is one.
func (r *Reasons) Clear(key string) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byKey, key)
}

// String returns all reasons in the order of their keys, or "" if there is none.
func (r *Reasons) String() string {
	if r == nil {
		return ""
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []string
	for _, key := range slices.Sorted(maps.Keys(r.byKey)) {
		all = append(all, r.byKey[key])
	}
	return strings.Join(all, "; ")
}
