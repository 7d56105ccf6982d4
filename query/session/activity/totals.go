package activity

import (
	"maps"
	"math"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/query/call"
)

// maxTotals bounds the number of totals of all users together.
const maxTotals = 4096

// Total sums the executions of one shape by one user. Its times are in milliseconds.
type Total struct {
	Owner               Owner
	QueryID             int64
	Query               string
	Calls, Errors, Rows int64
	Time, Min, Max      float64
	// Usage has the rows that all executions have read, and the other fields of the latest one.
	Usage call.Usage

	squares float64 // sum of the squared deviations from the mean (Welford's method)
	weight  float64 // Time, reduced by each eviction that the total has survived
}

// Mean returns the average time of a call.
func (t *Total) Mean() float64 { return t.Time / float64(max(t.Calls, 1)) }

// Deviation returns the population standard deviation of the times.
func (t *Total) Deviation() float64 { return math.Sqrt(max(t.squares, 0) / float64(t.Calls)) }

type execution struct {
	elapsed time.Duration
	rows    int64
	usage   *call.Usage
	failed  bool
}

func (t *Total) add(x *execution) {
	ms, before := float64(x.elapsed)/float64(time.Millisecond), t.Mean()
	t.Calls++
	t.Time += ms
	t.weight += ms
	t.squares += (ms - before) * (ms - t.Mean())
	t.Min, t.Max = min(t.Min, ms), max(t.Max, ms)
	t.Rows += x.rows
	t.Usage.Rows += x.usage.Rows
	if x.failed {
		t.Errors++
	}
	if u := x.usage; u.Path != "" {
		t.Usage.Path, t.Usage.Reason, t.Usage.MissingIndex = u.Path, u.Reason, u.MissingIndex
	}
}

type key struct {
	owner Owner
	shape uint64
}

type totalsShard struct {
	sync.Mutex
	byKey map[key]*Total
}

func (t *Tracker) shardOf(k key) *totalsShard {
	n := k.shape
	for i := range len(k.owner.Name) {
		n += uint64(k.owner.Name[i])
	}
	return &t.totals[n%shards]
}

// add adds an execution to its total. If there is none, it creates one with the given text, or returns
// false if that is empty.
func (t *Tracker) add(k key, x *execution, text string) bool {
	s := t.shardOf(k)
	s.Lock()
	defer s.Unlock()
	total := s.byKey[k]
	if total == nil {
		if text == "" {
			return false
		}
		s.makeRoom()
		k.owner.Name = strings.Clone(k.owner.Name) // it may be a part of a credential
		total = &Total{Owner: k.owner, QueryID: int64(k.shape), Query: text, Min: math.Inf(1)}
		s.byKey[k] = total
	}
	total.add(x)
	return true
}

// makeRoom evicts from a full shard the total with the lowest weight in a random sample.
func (s *totalsShard) makeRoom() {
	const sample, decay = 8, 0.99
	if s.byKey == nil {
		s.byKey = map[key]*Total{}
	}
	if len(s.byKey) < maxTotals/shards {
		return
	}
	var victim key
	lowest, seen := math.Inf(1), 0
	for k, total := range s.byKey {
		if total.weight *= decay; total.weight < lowest {
			victim, lowest = k, total.weight
		}
		if seen++; seen == sample {
			break
		}
	}
	delete(s.byKey, victim)
}

func (t *Tracker) addRows(k key, rows int64) {
	s := t.shardOf(k)
	s.Lock()
	defer s.Unlock()
	if total := s.byKey[k]; total != nil {
		total.Rows += rows
	}
}

// Totals returns the totals that a caller may see. Their Usage is zero unless that is an administrator.
func (t *Tracker) Totals(c *identity.Caller) (all []Total) {
	part := make([]Total, 0, maxTotals/shards)
	for i := range t.totals {
		s := &t.totals[i]
		s.Lock()
		for _, total := range s.byKey {
			if total.Owner.Allows(c) {
				part = append(part, *total)
			}
		}
		s.Unlock()
		all, part = append(all, part...), part[:0]
	}
	if !c.Admin {
		for i := range all {
			all[i].Usage = call.Usage{}
		}
	}
	return all
}

// Reset discards the totals that match.
func (t *Tracker) Reset(matches func(*Total) bool) {
	for i := range t.totals {
		s := &t.totals[i]
		s.Lock()
		maps.DeleteFunc(s.byKey, func(_ key, total *Total) bool { return matches(total) })
		s.Unlock()
	}
}
