package visibility

import "sync"

// alarms notifies subscriptions that their visibility may have changed. The code that raises an
// alarm may hold locks that a subscription also takes, so a separate goroutine delivers the
// notifications. It runs only while some are pending.
type alarms struct {
	running sync.WaitGroup

	mu   sync.Mutex
	busy bool
	due  []Subscriber
}

func (a *alarms) raise(s Subscriber) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.due = append(a.due, s)
	if !a.busy {
		a.busy = true
		a.running.Go(a.notify)
	}
}

func (a *alarms) notify() {
	for {
		a.mu.Lock()
		due := a.due
		a.due, a.busy = nil, len(due) > 0
		a.mu.Unlock()
		if len(due) == 0 {
			return
		}
		for _, s := range due {
			s.Interrupt()
		}
	}
}
