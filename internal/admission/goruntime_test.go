package admission

import (
	"context"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func realScheduler(t *testing.T, processors int) *Scheduler {
	t.Helper()
	before := runtime.GOMAXPROCS(processors)
	s, err := NewScheduler(nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		s.Close()
		runtime.GOMAXPROCS(before)
	})
	return s
}

// Loops that keep Go's only processor busy send a byte to a goroutine that waits in the network poller.
// Without the Scheduler, each of them runs for 10 ms before that goroutine does.
func TestNetworkIsPolledBetweenSlices(t *testing.T) {
	const loops, probes = 8, 51
	s := realScheduler(t, 1)
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	var wanted atomic.Bool
	var last, switches atomic.Int64 // between loops, since the byte was sent
	for i := range int64(loops) {
		running.Go(func() {
			for ctx := s.Begin(connect(ctx, "ann")); Yield(ctx) == nil; {
				if last.Swap(i) != i {
					switches.Add(1)
				}
				if wanted.Swap(false) {
					switches.Store(0)
					w.Write([]byte{0})
				}
			}
		})
	}
	var overtaken []int64
	for range probes {
		wanted.Store(true)
		if _, err := r.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		overtaken = append(overtaken, switches.Load())
	}
	if slices.Sort(overtaken); overtaken[probes/2] > 1 {
		t.Errorf("other loops have run before the reader: %v", overtaken)
	}
}

func TestGoRuntimeKnowsIdleProcessors(t *testing.T) {
	m := realScheduler(t, 1).machine
	if !m.isBusy() {
		t.Error("the only processor is idle while it runs this test")
	}
	runtime.GOMAXPROCS(8)
	for deadline := time.Now().Add(time.Minute); m.isBusy(); runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatal("one goroutine keeps 8 processors busy")
		}
	}
}

func TestWorkContinuesAfterClose(t *testing.T) {
	s := realScheduler(t, 1)
	ctx := s.Begin(connect(t.Context(), "ann"))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	workOf(ctx).sliceEnd.Store(0)
	if err := Yield(ctx); err != nil || s.first.Held() != 0 {
		t.Errorf("Yield: %v, with %d units held", err, s.first.Held())
	}
}
