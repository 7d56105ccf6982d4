package cli

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/config"
	"kalamlog.dev/kalam/internal/system/clock"
)

// limitGoMemory makes the garbage collector work harder before the process exceeds limits.memory.
// GOMEMLIMIT takes precedence.
func limitGoMemory(c config.Config) {
	if limit := c.GoMemory(); limit > 0 && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(int64(limit))
	}
}

// lookEvery is the time between two looks at how much the server allocates.
const lookEvery = 5 * time.Second

// quietBytes is how much a quiet server allocates between two looks at most. Heartbeats and metrics
// take less than a tenth of it.
const quietBytes = 16 << 20

// returnMemory returns memory to the system whenever the server becomes quiet, until stop is
// called. Go would keep it for the next load, and a quiet server collects no garbage for minutes.
// The C heap grows during a load, so it is trimmed at every interval.
func returnMemory() (stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(lookEvery)
		defer tick.Stop()
		allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
		var d quietDetector
		for {
			select {
			case <-done:
				return
			case <-tick.C:
			}
			metrics.Read(allocated)
			if d.becameQuiet(allocated[0].Value.Uint64()) {
				debug.FreeOSMemory()
			}
			trimNativeHeap()
		}
	})
	return func() {
		close(done)
		wg.Wait()
	}
}

// quietDetector finds the first look after a load at which the server is quiet.
type quietDetector struct {
	allocated uint64 // in all, at the last look
	quiet     bool   // at the last look
}

func (d *quietDetector) becameQuiet(allocated uint64) bool {
	before := d.quiet
	d.quiet = allocated-d.allocated < quietBytes
	d.allocated = allocated
	return d.quiet && !before
}

// Most data lies outside Go's heap. With the default settings, a busy server would collect its few
// megabytes of live objects dozens of times per second.
const (
	heapHeadroom   = 128 << 20
	busyCycle      = 5 * time.Second
	defaultPercent = 100
	maxPercent     = 400
)

// spaceCollections lets the heap grow by up to heapHeadroom between collections while these are frequent.
// GOGC and the memory limit take precedence.
var spaceCollections = sync.OnceFunc(func() {
	if os.Getenv("GOGC") == "" {
		afterCollection(collection{percent: defaultPercent})
	}
})

type collection struct {
	ended   time.Time
	percent int
}

// afterCollection sets the goal of the next collection, and has itself called after that.
func afterCollection(previous collection) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	c := collection{ended: clock.System{}.Now()}
	if c.percent = gcPercent(live[0].Value.Uint64(), c.ended.Sub(previous.ended)); c.percent != previous.percent {
		debug.SetGCPercent(c.percent)
	}
	runtime.AddCleanup(new(*byte), afterCollection, c)
}

// gcPercent returns a multiple of defaultPercent, because each change stops all goroutines.
func gcPercent(live uint64, cycle time.Duration) int {
	if cycle > busyCycle {
		return defaultPercent
	}
	return min(max(int(heapHeadroom/max(live, 1)), 1)*defaultPercent, maxPercent)
}
