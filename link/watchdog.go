package link

import (
	"math"
	"time"
)

// defaultSilence is twice the longest pause between two messages of the server.
const defaultSilence = 30 * time.Second

// watchdog calls a function if it is not stopped in time.
type watchdog struct {
	timer *time.Timer
	after time.Duration
}

func newWatchdog(after time.Duration, bark func()) *watchdog {
	w := &watchdog{timer: time.AfterFunc(after, bark), after: after}
	w.stop()
	return w
}

// watched is a response body that fails by itself when the server is silent for too long.
type watched interface{ watched() }

// leave disables the watchdog for good.
func (w *watchdog) leave() { w.after = math.MaxInt64 }

func (w *watchdog) start() { w.timer.Reset(w.after) }

func (w *watchdog) stop() { w.timer.Stop() }
