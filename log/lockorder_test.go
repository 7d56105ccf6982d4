package log

import (
	"runtime"
	"testing"
)

// Retention takes the lock of the drop queue while it uses the files. A rewrite that waits for the
// files must not hold that lock.
func TestWaitingRewriteDoesNotBlockRetention(t *testing.T) {
	t.Parallel()
	g := &group{store: &store{}, replica: &replica{drops: &dropQueue{}}}
	files := &g.store.replacing
	files.enter()
	changed := make(chan bool)
	go func() { changed <- g.whileUnread(func() bool { return true }) }()
	for files.mu.TryRLock() { // until the rewrite waits
		files.mu.RUnlock()
		runtime.Gosched()
	}
	if g.replica.drops.mu.TryLock() {
		g.replica.drops.mu.Unlock()
	} else {
		t.Error("the rewrite holds the lock of the drop queue")
	}
	files.leave()
	if !<-changed {
		t.Error("the change was not made")
	}
}
