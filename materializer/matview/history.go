package matview

import (
	"slices"
	"sort"

	"kalamlog.dev/kalam/log"
)

// Moment is a point between two transactions of a Raft group. Unlike a position, it can lie within an
// entry. It is never stored.
type Moment uint64

const batchBits = 20

// Before returns the moment before a batch of an entry.
func Before(entry log.Index, batch uint32) Moment { return Moment(entry)<<batchBits | Moment(batch) }

// After returns the moment after an entry.
func After(entry log.Index) Moment { return Before(entry+1, 0) }

// Completed returns the last entry that lies entirely before m.
func (m Moment) Completed() log.Index { return log.Index(max(m>>batchBits, 1) - 1) }

// Result tells which changes of its sources the published rows of a view include.
type Result struct {
	Known bool           // otherwise, the other fields have no meaning
	Since Moment         // precedes the transaction that has led to this result
	Torn  bool           // a part of the next result is published too
	Until Moment         // precedes the first change of a direct source that is missing; 0: none is
	Fed   [][]log.Offset // the ends of the other sources
}

// Sample is the part of a Status that a History needs.
type Sample struct {
	result              Result // if the view is current
	received, published int64
}

// Sample returns the sample of the status that the transaction after a moment has left.
func (s *Status) Sample(at Moment) Sample {
	r := Result{Known: s.Serves(), Since: at, Torn: s.Torn(), Fed: make([][]log.Offset, len(s.Cursors))}
	for i := range s.Cursors {
		r.Fed[i] = s.Cursors[i].Next
	}
	return Sample{r, s.Received, s.Published}
}

// The limits of a History. Beyond them, results are not Known.
const (
	maxResults  = 1 << 10
	maxArrivals = 1 << 18
)

// History has the recent results of one generation. The Status lacks both the earlier ones and the exact
// moment of a lagging one. It is not safe for concurrent use.
type History struct {
	last     Sample
	results  []Result
	arrivals []arrival // of the transactions that are not published
}

type arrival struct {
	number int64
	at     Moment
	fed    [][]log.Offset // before it
}

// NewHistory returns a History that starts with a status.
func NewHistory(s *Status) *History {
	h := &History{last: s.Sample(0)}
	h.results = []Result{h.current()}
	return h
}

// Add records a sample. Those of transactions that are not fed and are published at once may be omitted.
func (h *History) Add(s Sample) {
	last := h.last
	h.last = s
	if s.received > last.received && len(h.arrivals) < maxArrivals {
		h.arrivals = append(h.arrivals, arrival{s.received, s.result.Since, last.result.Fed})
	}
	if i := slices.IndexFunc(h.arrivals, func(a arrival) bool { return a.number > s.published }); i >= 0 {
		h.arrivals = h.arrivals[i:]
	} else {
		h.arrivals = nil
	}
	r, old := h.current(), h.results[len(h.results)-1]
	if s.published != last.published || r.Known != old.Known || r.Torn != old.Torn || r.Until != old.Until {
		h.results = append(h.results[len(h.results)/maxResults:], r)
	}
}

func (h *History) current() Result {
	r := h.last.result
	switch {
	case h.last.published == h.last.received:
	case len(h.arrivals) > 0 && h.arrivals[0].number == h.last.published+1:
		r.Until, r.Fed = h.arrivals[0].at, h.arrivals[0].fed
	default:
		r.Known = false
	}
	return r
}

// At returns the result that was published at a moment.
func (h *History) At(m Moment) Result {
	if i := sort.Search(len(h.results), func(i int) bool { return h.results[i].Since >= m }); i > 0 {
		return h.results[i-1]
	}
	return Result{}
}
