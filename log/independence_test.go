package log

import (
	"io/fs"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
)

// gatedFold begins no step while its gate is locked.
type gatedFold struct {
	Fold
	gate    sync.Mutex
	waiting chan struct{}
}

func (f *gatedFold) Begin() Step {
	if !f.gate.TryLock() {
		close(f.waiting)
		f.gate.Lock()
	}
	defer f.gate.Unlock()
	return f.Fold.Begin()
}

func TestBlockedGroupDelaysNoOther(t *testing.T) {
	t.Parallel()
	const groups, blocked = 16, 2
	o := withGroups(testOptions(t.TempDir()), groups)
	gated := &gatedFold{Fold: o.Others[blocked-2], waiting: make(chan struct{})}
	o.Others[blocked-2] = gated
	l := openTestLog(t, o)
	write := func(g GroupID) {
		if _, err := l.ProposeTo(testContext(t), g, batchOf(write{Partition{Table: 9, ID: PartitionID(g - 1)}, "a"}), ProposeOptions{}); err != nil {
			t.Errorf("group %d: %v", g, err)
		}
	}
	var held sync.WaitGroup
	defer held.Wait()
	gated.gate.Lock()
	defer gated.gate.Unlock()
	held.Go(func() { write(blocked) })
	<-gated.waiting
	for g := firstGroup; g <= groups; g++ {
		if g != blocked {
			write(g)
		}
	}
	at, err := l.BarrierOf(testContext(t), AllGroups&^GroupSet(0).With(blocked))
	if err != nil || len(at.Parts()) != groups-1 {
		t.Errorf("the other groups are at %s: %v", at, err)
	}
}

func TestIdleGroupsTakeLittleSpace(t *testing.T) {
	t.Parallel()
	const groups, most = 16, (80 + 64 + 3*16) << 20 // the ballast, the first group, and all others
	l := openTestLog(t, withGroups(testOptions(t.TempDir()), groups))
	var used int64
	err := filepath.Walk(l.options.Dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil { // a temporary file may be gone
			used += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
		return nil
	})
	if err != nil || used == 0 || used > most {
		t.Errorf("%d groups take %d bytes: %v", groups, used, err)
	}
}
