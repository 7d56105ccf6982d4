package result

import (
	"errors"

	"kalamlog.dev/kalam/internal/sql/aggregate"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// accumulator computes one aggregate of one group. It is never passed NULL.
type accumulator interface {
	// add adds v (n = 1) or removes it (n = -1). It returns the approximate change in the
	// accumulator's memory use, in bytes.
	add(v datum.Value, n int) (grown int)
	// value returns the aggregate, or ErrRebuild.
	value() (datum.Value, error)
}

// ErrRebuild reports that a result cannot be updated incrementally, because too many of its first
// rows, or too many of a group's least or greatest values, were removed. The caller must read the
// table again.
var ErrRebuild = errors.New("result: it must be built again")

// tally computes count, sum or avg.
type tally struct {
	function *aggregate.Func
	state    aggregate.Tally
	rows     map[string]int64 // with DISTINCT, the number of rows by encoded value
}

func (t *tally) add(v datum.Value, n int) (grown int) {
	grown = -t.state.Sum.Memory()
	t.function.Add(&t.state, v, int64(n), func(value []byte) int64 {
		before, entries := t.rows[string(value)], len(t.rows)
		if after := before + int64(n); after == 0 {
			delete(t.rows, string(value))
		} else {
			t.rows[string(value)] = after
		}
		grown += (len(t.rows) - entries) * (len(value) + mapEntryBytes)
		return before
	})
	return grown + t.state.Sum.Memory()
}

func (t *tally) value() (datum.Value, error) { return t.function.Value(&t.state) }

// minMax computes min or max. It holds the least or greatest values, each with its row count.
// After truncate, the count of the bound may be too low, which only causes an earlier ErrRebuild.
type minMax struct{ values topK[counted] }

// counted is a value and the number of rows that have it.
type counted struct {
	value datum.Value
	rows  int64
}

// newMinMax returns an accumulator for max if greatest is set, and for min otherwise. At least
// spare values can be removed before it fails with ErrRebuild.
func newMinMax(t datum.Type, greatest bool, spare int) *minMax {
	sign, compare := 1, t.Comparer()
	if greatest {
		sign = -1
	}
	return &minMax{topK[counted]{keep: spare + 1, compare: func(a, b counted) int { return sign * compare(a.value, b.value) }}}
}

func (e *minMax) add(v datum.Value, n int) (grown int) {
	c := counted{value: v, rows: int64(n)}
	if !e.values.covers(c) {
		return 0
	}
	at, held := e.values.find(c)
	if !held && n < 0 {
		return 0
	}
	if !held {
		c.value = v.Clone()
		grown = v.Size()
		for _, dropped := range e.values.insert(at, c) {
			grown -= dropped.value.Size()
		}
		return grown
	}
	e.values.items[at].rows += int64(n)
	if e.values.items[at].rows == 0 {
		e.values.remove(at)
		return -v.Size()
	}
	return 0
}

// truncate makes a value that was just added the bound, unless the bound precedes it.
func (e *minMax) truncate(v datum.Value) (grown int) {
	if at, held := e.values.find(counted{value: v}); held {
		for _, dropped := range e.values.truncate(at + 1) {
			grown -= dropped.value.Size()
		}
	}
	return grown
}

func (e *minMax) value() (datum.Value, error) {
	switch {
	case !e.values.complete(1):
		return datum.Value{}, ErrRebuild
	case len(e.values.items) == 0:
		return datum.Value{}, nil
	}
	return e.values.items[0].value, nil
}

// mapEntryBytes is the approximate size of a map entry, excluding its key.
const mapEntryBytes = 48
