package http

import (
	"sync"
	"sync/atomic"
)

// workers run short pieces of work beside each other. Some goroutines stay for the next ones:
// growing the stack of a new one costs more than a key read.
type workers struct {
	jobs    chan func()
	idle    atomic.Int32
	running sync.WaitGroup
	stop    chan struct{}
	stopped sync.Once
}

// maxIdleWorkers is how many goroutines stay when there is nothing to do.
const maxIdleWorkers = 64

func newWorkers() *workers { return &workers{jobs: make(chan func()), stop: make(chan struct{})} }

// run does f, which must not panic, soon. It does not wait.
func (w *workers) run(f func()) {
	select {
	case w.jobs <- f:
	default:
		w.running.Go(func() {
			for f := f; f != nil; f = w.next() {
				f()
			}
		})
	}
}

// next waits for more to do; nil if the goroutine is not needed.
func (w *workers) next() func() {
	defer w.idle.Add(-1)
	if w.idle.Add(1) > maxIdleWorkers {
		return nil
	}
	select {
	case f := <-w.jobs:
		return f
	case <-w.stop:
		return nil
	}
}

// close lets idle goroutines go and returns when none is left. Work may still be run; its
// goroutines do not stay.
func (w *workers) close() {
	w.stopped.Do(func() { close(w.stop) })
	w.running.Wait()
}
