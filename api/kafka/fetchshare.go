package kafka

import "sync/atomic"

// leastFetchShare is the size below which responses are not reduced.
const leastFetchShare = 128 << 10

// fetchShares divides Options.FetchMemory among the connections that fetch, so that consumers that
// catch up at the same time, as after a restart, do not exhaust the memory.
type fetchShares struct {
	consumers atomic.Int64
}

// join counts p, unless it is counted already.
func (f *fetchShares) join(p *peer) {
	if !p.fetches {
		p.fetches = true
		f.consumers.Add(1)
	}
}

// leave is called once, when the connection of p has ended.
func (f *fetchShares) leave(p *peer) {
	if p.fetches {
		f.consumers.Add(-1)
	}
}

// limit returns how many bytes of records one response may have.
func (f *fetchShares) limit(o *Options) int {
	share := o.FetchMemory / int(max(1, f.consumers.Load()))
	return min(max(share, leastFetchShare), o.MaxFetchBytes)
}
