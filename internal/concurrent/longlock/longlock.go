// Package longlock has the counterparts of sync.Mutex and sync.Once for code that waits for Raft,
// another node or a timer while it holds them. Time in a testing/synctest bubble stands still while
// a goroutine waits for a sync.Mutex, so test/simulation would hang.
package longlock

import "sync"

// Mutex is like sync.Mutex. The zero value is unlocked.
type Mutex struct {
	create sync.Once
	held   chan struct{}
}

// Lock waits until m is unlocked, and locks it.
func (m *Mutex) Lock() {
	m.create.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock unlocks m, which must be locked.
func (m *Mutex) Unlock() { <-m.held }

// Once is like sync.Once.
type Once struct {
	mu   Mutex
	done bool
}

// Do calls f unless it was called before, and returns when that first call has ended.
func (o *Once) Do(f func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.done {
		o.done = true
		f()
	}
}
