package admission

import (
	"errors"
	"fmt"
	"os"
	"runtime/metrics"
	"sync"
	"syscall"
	"time"
)

// machine is what runs goroutines. Tests replace it.
type machine interface {
	// isBusy reports whether no processor is idle.
	isBusy() bool
	// awaitIdle returns when a processor has nothing else to run, or after about 10 ms. Only one
	// goroutine at a time may call it.
	awaitIdle()
	close() error
}

// goRuntime implements machine.
type goRuntime struct {
	reader, writer *os.File
	readable       syscall.RawConn // of reader

	mu      sync.Mutex
	sampled time.Time
	samples [3]metrics.Sample
}

func newGoRuntime() (*goRuntime, error) {
	r := &goRuntime{samples: [...]metrics.Sample{
		{Name: "/sched/goroutines/running:goroutines"}, {Name: "/sched/goroutines/runnable:goroutines"}, {Name: "/sched/gomaxprocs:threads"},
	}}
	var err error
	if r.reader, r.writer, err = os.Pipe(); err != nil {
		return nil, fmt.Errorf("create a pipe: %w", err)
	}
	if r.readable, err = r.reader.SyscallConn(); err != nil {
		return nil, errors.Join(fmt.Errorf("access a pipe: %w", err), r.close())
	}
	return r, nil
}

func (r *goRuntime) isBusy() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.sampled) >= timeSlice { // a sample locks Go's scheduler
		r.sampled = now()
		metrics.Read(r.samples[:])
	}
	running, runnable, processors := r.samples[0].Value.Uint64(), r.samples[1].Value.Uint64(), r.samples[2].Value.Uint64()
	return running+runnable >= processors
}

// awaitIdle makes the pipe readable, and waits for Go's network poller to report that. A processor
// polls when it finds no runnable goroutine, and the runtime's monitor does if none has for 10 ms.
// runtime.Gosched would not cause a poll, and a timer would leave the processor idle for a millisecond.
func (r *goRuntime) awaitIdle() {
	var b [1]byte
	written := false
	_ = r.readable.Read(func(fd uintptr) (done bool) { // fails only after close
		if written {
			_, _ = syscall.Read(int(fd), b[:])
			return true
		}
		_, err := r.writer.Write(b[:])
		written = true
		return err != nil
	})
}

func (r *goRuntime) close() error { return errors.Join(r.reader.Close(), r.writer.Close()) }
