package exec

import (
	"errors"

	"kalamlog.dev/kalam/query/plan"
)

const manyMatches = 256 // of a search, after which another table may be the better start

// commonWordsError ends an execution whose search has manyMatches.
type commonWordsError struct{ scan *plan.Scan }

func (commonWordsError) Error() string { return "exec: a search has many matches" }

// joinTrial repeats an execution whose search has many matches with a plan that avoids the search,
// for example by starting from a small table. If that fails too, the first plan runs to its end.
type joinTrial struct {
	open    bool       // searches are interrupted
	avoided *plan.Scan // whose search the planner takes only as a last resort; may be nil
}

// interrupts reports whether a search ends after some matches. Hidden rows must not decide that.
func (t *joinTrial) interrupts(x *run, s *plan.Scan, matches int) bool {
	return t.open && matches == manyMatches && x.showsAll(s)
}

// repeats takes the outcome of an execution, and reports whether another one must follow.
func (t *joinTrial) repeats(err error) bool {
	common, interrupted := errors.AsType[commonWordsError](err)
	if t.avoided == nil {
		t.avoided = common.scan
		return interrupted
	}
	if _, failed := errors.AsType[*Fallback](err); !failed && !interrupted {
		return false
	}
	*t = joinTrial{}
	return true
}
