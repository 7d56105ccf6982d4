package kafka

import "sync/atomic"

// leastFetchShare is the size below which responses are not reduced.
const leastFetchShare = 128 << 10

// fetchShares divides Options.FetchMemory among the consumers that are catching up, so that they do
// not exhaust the memory together, as after a restart. A connection counts from its first fetch, and
// then for as long as its latest response was large.
type fetchShares struct {
	consumers atomic.Int64
}

// count sets whether p takes a share.
func (f *fetchShares) count(p *peer, takes bool) {
	switch {
	case takes && !p.takesShare:
		f.consumers.Add(1)
	case !takes && p.takesShare:
		f.consumers.Add(-1)
	}
	p.takesShare = takes
}

// limit returns how many bytes of records one response may have.
func (f *fetchShares) limit(o *Options) int {
	share := o.FetchMemory / int(max(1, f.consumers.Load()))
	return min(max(share, leastFetchShare), o.MaxFetchBytes)
}
