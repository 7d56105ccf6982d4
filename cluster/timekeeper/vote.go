package timekeeper

import (
	"slices"
	"time"
)

// tolerance is how far clocks may differ and still agree. It exceeds the error of a reading, which
// is at most half of askTimeout.
const tolerance = 5 * time.Second

// maxDispute is how far the clocks of a starting majority may differ for one of them to be chosen.
// A wrong choice in either direction makes rows expire early by that much.
const maxDispute = time.Hour

// reading is what a node says about the time, in microseconds UTC.
type reading struct {
	System  int64 `json:"system"`  // its system clock
	Used    int64 `json:"used"`    // the time that it uses
	Settled bool  `json:"settled"` // Used was checked at least once
	// Confirmed is true if the operator has stated the date of System.
	Confirmed bool `json:"confirmed"`
}

// vote holds readings that refer to the same instant.
type vote struct {
	own      reading
	voters   int       // of the cluster
	readings []reading // of the voters that answered, own included if this node votes
	logTime  int64     // no correct clock is before it, unless the log's time has leapt
}

// agreed returns the time on which the system clocks of a majority agree, if there is one.
func (v vote) agreed() (int64, bool) {
	near := v.majorityWithin(tolerance)
	if near == nil {
		return 0, false
	}
	return near[len(near)/2], true
}

// majorityWithin returns the system clocks of a majority that differ by at most d, in ascending
// order, or nil.
func (v vote) majorityWithin(d time.Duration) []int64 {
	systems, majority := v.systems(), v.voters/2+1
	for i := 0; v.voters > 1 && i+majority <= len(systems); i++ {
		if systems[i+majority-1]-systems[i] <= d.Microseconds() {
			return systems[i : i+majority]
		}
	}
	return nil
}

// disputed reports whether a majority has answered, but no majority agrees.
func (v vote) disputed() bool {
	_, ok := v.agreed()
	return !ok && v.voters > 1 && 2*len(v.readings) > v.voters
}

// systems returns the system clocks in ascending order.
func (v vote) systems() (all []int64) {
	for _, r := range v.readings {
		all = append(all, r.System)
	}
	slices.Sort(all)
	return all
}

// result returns the time that this node should use, or false if it cannot be told yet.
func (v vote) result() (int64, bool) {
	if micros, ok := v.agreed(); ok {
		return micros, true
	}
	var settled []int64
	for _, r := range v.readings {
		if r.Settled {
			settled = append(settled, r.Used)
		}
	}
	switch {
	case v.voters == 1 && len(settled) == 1: // a sole voter checks its own clock
		return settled[0], true
	case v.own.Settled:
		return v.own.Used, true
	case len(settled) > 0:
		return slices.Min(settled), true
	case v.voters == 1 || 2*len(v.readings) <= v.voters:
		return 0, false
	}
	for _, r := range v.readings {
		if r.Confirmed {
			return r.System, true
		}
	}
	// The nodes start together and disagree. A time that is too early can be corrected later.
	near := v.majorityWithin(maxDispute)
	if near == nil {
		return 0, false
	}
	i, _ := slices.BinarySearch(near, v.logTime-tolerance.Microseconds())
	return near[min(i, len(near)-1)], true
}
