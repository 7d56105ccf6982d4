package ws

import (
	"sync"
	"sync/atomic"
)

// workers runs short tasks concurrently. It keeps some goroutines for reuse, because growing the
// stack of a new one costs more than a key read.
type workers struct {
	jobs    chan func()
	idle    atomic.Int32
	running sync.WaitGroup
	stop    chan struct{}
	stopped sync.Once
}

// maxIdleWorkers is the maximum number of idle goroutines.
const maxIdleWorkers = 64

func newWorkers() *workers { return &workers{jobs: make(chan func()), stop: make(chan struct{})} }

// run runs f asynchronously and does not block. f must not panic.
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

// next waits for the next task. It returns nil if the goroutine should exit.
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

// close stops the idle goroutines and returns when all goroutines have exited. Tasks may still be
// run afterwards, but their goroutines are not kept.
func (w *workers) close() {
	w.stopped.Do(func() { close(w.stop) })
	w.running.Wait()
}
