package exec

import (
	"errors"
	"slices"

	"kalamlog.dev/kalam/query/plan"
)

const (
	fewMatches   = 128  // are sorted without trying the order first
	maxTrialRows = 4096 // common words may rarely occur together
)

// orderTrial finds the first matches of a text search by reading rows in the requested order, which is
// faster for common words. It gives up when it has read about half as many rows as the search would.
type orderTrial struct {
	in     *scan
	search route
}

// mayTryOrder excludes scans with hidden rows, whose words would decide which visible rows are tested.
func (p *planner) mayTryOrder(op *plan.Scan, want need) bool {
	return want.limit != nil && len(want.order) > 0 && p.env.Calls == nil && !slices.Contains(p.env.bySearch, op) &&
		p.env.showsAll(op)
}

func (t *orderTrial) describe() (string, []operator) {
	return t.search.String() + " and a sort, or for common words", []operator{t.in}
}

func (t *orderTrial) run(x *run, emit func() error) error {
	path, err := t.search.path(x, t.in.Scan)
	if errors.Is(err, errUnsearchable) {
		return t.in.run(x, emit)
	} else if path == nil {
		return err
	}
	v, err := x.view()
	if err != nil {
		return err
	}
	giveUp, read, most := replanError{scan: t.in.Scan, bySearch: true}, 0, fewMatches
	if path.FindsFew(v, most) {
		return giveUp
	}
	err = t.in.run(x, func() error {
		read++
		if 2*read > most {
			most *= 2
			if read > maxTrialRows || path.FindsFew(v, most) {
				return giveUp
			}
		}
		return emit()
	})
	if _, failed := errors.AsType[*Fallback](err); failed {
		return giveUp
	}
	return err
}
