package log

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// watchFollowing reports what keeps this node behind its leaders, also while Open waits for them.
// It returns a function that ends it.
func (l *Log) watchFollowing() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() {
		tick := time.NewTicker(maintenanceTick)
		defer tick.Stop()
		groups := make([]starvation, len(l.groups))
		for i := range groups {
			groups[i].quiet = time.Hour
		}
		for starved := false; ; {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			l.reportStart()
			starved = l.reportStarvation(ctx, groups, starved)
		}
	})
	return func() {
		cancel()
		done.Wait()
		l.options.NotReady.Clear("disk")
	}
}

// reportStarvation reports and returns whether a group drops entries for lack of space.
func (l *Log) reportStarvation(ctx context.Context, groups []starvation, before bool) (starved bool) {
	for i, g := range l.groups {
		starved = groups[i].look(ctx, g) || starved
	}
	const reason = "the disk is full: this node stores no more writes and falls behind until space is freed"
	switch {
	case starved && !before:
		l.options.NotReady.Set("disk", reason)
		l.options.Logger.Error(reason)
	case before && !starved:
		l.options.NotReady.Clear("disk")
	}
	return starved
}

// reportStart says what Open is waiting for, unless it has returned.
func (l *Log) reportStart() {
	l.reporting.Lock()
	defer l.reporting.Unlock()
	if l.opened.Load() {
		return
	}
	l.space.look() // the maintenance does not run yet
	if reason := l.startReason(); reason != "" {
		l.options.NotReady.Set("log", "%s", reason)
	} else {
		l.options.NotReady.Clear("log")
	}
}

func (l *Log) startReason() string {
	applied, committed := uint64(0), uint64(0)
	for _, g := range l.groups {
		if g.leader.now().Replica == 0 {
			return "waiting for a leader: a majority of the nodes must be up"
		}
		at := g.store.applied.Load()
		applied, committed = applied+at, committed+max(at, g.shortage.committed.Load())
	}
	switch {
	case l.transfers.active():
		return "" // they report their own progress
	case applied < committed:
		return fmt.Sprintf("catching up with the log: %d of %d entries", applied, committed)
	}
	return "catching up with the log"
}

// endStart ends the reports of reportStart.
func (l *Log) endStart() {
	l.reporting.Lock()
	defer l.reporting.Unlock()
	l.opened.Store(true)
	l.options.NotReady.Clear("log")
}
