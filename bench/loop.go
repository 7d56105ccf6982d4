package main

import (
	"context"
	"slices"
	"sync"
	"time"
)

// timing is the result of a closed loop.
type timing struct {
	count int
	took  time.Duration
	all   []time.Duration // sorted
}

func (t timing) rate() float64 { return float64(t.count) / t.took.Seconds() }

// completionRate is like rate, but derives it from the latencies, so it is exact for few long requests.
func (t timing) completionRate(workers int) float64 {
	var busy time.Duration
	for _, d := range t.all {
		busy += d
	}
	return float64(t.count*workers) / busy.Seconds()
}

// at returns the quantile q (0 to 1) in milliseconds.
func (t timing) at(q float64) float64 {
	if len(t.all) == 0 {
		return 0
	}
	d := t.all[min(len(t.all)-1, int(q*float64(len(t.all))))]
	return float64(d) / float64(time.Millisecond)
}

// closedLoop runs n workers for d, after a warm-up of a tenth of d. Each worker calls work again as
// soon as it returns.
func closedLoop(ctx context.Context, n int, d time.Duration, work func(worker, i int) error) (timing, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		wg    sync.WaitGroup
		mu    sync.Mutex
		total timing
		first error
	)
	warm := time.Now().Add(d / 10)
	end := warm.Add(d)
	for w := range n {
		wg.Go(func() {
			var mine []time.Duration
			for i := 0; ctx.Err() == nil; i++ {
				began := time.Now()
				if began.After(end) {
					break
				}
				if err := work(w, i); err != nil {
					mu.Lock()
					if first == nil {
						first = err
					}
					mu.Unlock()
					cancel()
					return
				}
				if began.After(warm) {
					mine = append(mine, time.Since(began))
				}
			}
			mu.Lock()
			total.all = append(total.all, mine...)
			mu.Unlock()
		})
	}
	wg.Wait()
	slices.Sort(total.all)
	total.count, total.took = len(total.all), d
	return total, first
}

// summarise returns the timing of a list of latencies.
func summarise(all []time.Duration, took time.Duration) timing {
	slices.Sort(all)
	return timing{count: len(all), took: took, all: all}
}
