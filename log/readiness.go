package log

import (
	"context"
	"fmt"
	"sync"
	"time"
)

// watchReadiness periodically reports why this node lags behind its leaders, including while Open
// waits for them. It returns a function that stops the reports.
func (l *Log) watchReadiness() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() {
		tick := time.NewTicker(maintenanceTick)
		defer tick.Stop()
		groups := make([]stallMonitor, len(l.groups))
		for i := range groups {
			groups[i].sinceDrop = time.Hour
		}
		for dropping := false; ; {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			l.reportStart()
			l.checkIsolation()
			l.yieldIfLeaving(ctx)
			dropping = l.reportDropping(ctx, groups, dropping)
		}
	})
	return func() {
		cancel()
		done.Wait()
		l.options.NotReady.Clear("disk")
	}
}

// reportDropping returns whether any group is dropping entries because the disk is full, and
// reports a change from the previous result.
func (l *Log) reportDropping(ctx context.Context, groups []stallMonitor, before bool) (dropping bool) {
	for i, g := range l.groups {
		dropping = groups[i].check(ctx, g) || dropping
	}
	const reason = "the disk is full: this node stores no more writes and falls behind until space is freed"
	switch {
	case dropping && !before:
		l.options.NotReady.Set("disk", reason)
		l.options.Logger.Error(reason)
	case before && !dropping:
		l.options.NotReady.Clear("disk")
	}
	return dropping
}

// reportStart reports what Open is waiting for. It does nothing after Open has returned.
func (l *Log) reportStart() {
	l.reporting.Lock()
	defer l.reporting.Unlock()
	if l.opened.Load() {
		return
	}
	l.space.Refresh() // the maintenance goroutine is not running yet
	if reason := l.startReason(); reason != "" {
		l.options.NotReady.Set("log", "%s", reason)
	} else {
		l.options.NotReady.Clear("log")
	}
}

func (l *Log) startReason() string {
	if l.isLeaving.Load() {
		return "" // MarkLeaving has reported it
	}
	applied, committed := uint64(0), uint64(0)
	for _, g := range l.groups {
		if g.leader.now().Replica == 0 {
			return "waiting for a leader: a majority of the nodes must be up"
		}
		at := g.store.applied.Load()
		applied, committed = applied+at, committed+max(at, g.diskAdmission.committed.Load())
	}
	switch {
	case l.transfers.active():
		return "" // transfers report their own progress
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
