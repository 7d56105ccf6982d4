package loader

import "slices"

// maxShift is how many lines may have been added or removed before a run that is still found whole.
const maxShift = 64

// match is the rows of a file that a journal lists as written or pending.
type match struct {
	known []bool // by row of the file
	count int    // of known rows

	pending map[int]*entry // the requests without an outcome, by the place of their rows in the file
	lost    *entry         // such a request whose rows the file does not have unchanged, or nil

	recorded int // rows in the journal
	whole    int // of them, those in runs that the file has unchanged
	distinct int // different rows that the file has of the other runs
}

// match finds the written rows in a file whose rows have the given hashes. Each recorded row
// accounts for one row of the file, so equal rows are told apart by their number.
func (j *journal) match(hashes []uint64) *match {
	m := &match{known: make([]bool, len(hashes)), pending: make(map[int]*entry)}
	loose := make(map[uint64]int)
	shift := 0
	for n := range j.entries {
		e := &j.entries[n]
		reach := max(maxShift, choice(e.Pending, len(hashes)+j.Rows))
		for _, r := range e.Runs {
			run := r.hashes()
			m.recorded += len(run)
			if at := m.find(hashes, run, r.First+shift, reach); at >= 0 {
				for i := range run {
					m.known[at+i] = true
				}
				shift, m.whole = at-r.First, m.whole+len(run)
				if e.Pending {
					m.pending[at] = e
				}
				continue
			}
			if e.Pending {
				m.lost = e
			}
			for _, hash := range run {
				loose[hash]++
			}
		}
	}
	m.count = m.whole
	found := make(map[uint64]bool)
	for i, hash := range hashes {
		if !m.known[i] && loose[hash] > 0 {
			loose[hash]--
			m.known[i], found[hash] = true, true
			m.count++
		}
	}
	m.distinct = len(found)
	return m
}

// find returns the place nearest to expected at which the file has a run, or -1.
func (m *match) find(hashes, run []uint64, expected, reach int) int {
	for distance := range reach {
		for _, at := range [2]int{expected + distance, expected - distance} {
			if end := at + len(run); at >= 0 && end <= len(hashes) && slices.Equal(hashes[at:end], run) && !slices.Contains(m.known[at:end], true) {
				return at
			}
		}
	}
	return -1
}

// sameFile reports whether the file is a version of the one that was recorded. Different files may
// share rows, and these must all be loaded. So a file at the same path must have kept most of the
// rows, and one at another path all of them in their order.
func (m *match) sameFile(samePath bool) bool {
	if samePath {
		return 2*(m.whole+m.distinct) > m.recorded
	}
	return m.whole == m.recorded && m.recorded > 1 || m.whole == len(m.known)
}
