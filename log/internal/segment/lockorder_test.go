package segment

import (
	"runtime"
	"testing"
)

// Retention takes the lock of the cleaner while it uses the files. A rewrite that waits for the
// files must not hold that lock.
func TestWaitingRewriteDoesNotBlockRetention(t *testing.T) {
	t.Parallel()
	c := &Cleaner{store: &Store{}}
	files := &c.store.replacing
	files.enter()
	changed := make(chan bool)
	go func() { changed <- c.whileUnread(func() bool { return true }) }()
	for files.mu.TryRLock() { // until the rewrite waits
		files.mu.RUnlock()
		runtime.Gosched()
	}
	if c.mu.TryLock() {
		c.mu.Unlock()
	} else {
		t.Error("the rewrite holds the lock of the cleaner")
	}
	files.leave()
	if !<-changed {
		t.Error("the change was not made")
	}
}
