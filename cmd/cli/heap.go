package cli

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/system/clock"
)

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
