// Package parallel divides short computations among processors.
package parallel

import (
	"runtime"
	"sync"
	"sync/atomic"
)

// For calls task for each number below n, on as many processors as are free. The caller takes
// part, so it never waits for a goroutine that has not been scheduled.
func For(n int, task func(i int)) {
	var next atomic.Int64
	var left sync.WaitGroup
	left.Add(n)
	work := func() {
		for i := int(next.Add(1)); i <= n; i = int(next.Add(1)) {
			task(i - 1)
			left.Done()
		}
	}
	for range min(n, runtime.GOMAXPROCS(0)) - 1 {
		go work()
	}
	work()
	left.Wait()
}
