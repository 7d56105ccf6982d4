package link

import (
	"sync"
	"time"
)

const (
	reportAfter = 2 * time.Second // of failures

	// outageGap is how long there must have been no failure before the next one begins a new
	// outage. It is longer than the pauses between retries.
	outageGap = time.Minute
)

// outage notices that the server does not answer and reports that once. It is what happens on a
// retry unless the program has set OnRetry. It is safe for concurrent use.
type outage struct {
	address string
	report  func(address string, err error)

	mu       sync.Mutex
	since    time.Time // of the first failure
	last     time.Time // of the last failure
	reported bool
}

// note is called before a request is sent again, because it has failed with err.
func (o *outage) note(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	now := now()
	if now.Sub(o.last) > outageGap {
		o.since, o.reported = now, false
	}
	o.last = now
	if !o.reported && now.Sub(o.since) >= reportAfter {
		o.reported = true
		o.report(o.address, err)
	}
}
