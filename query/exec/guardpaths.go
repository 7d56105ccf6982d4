package exec

import (
	"math/bits"

	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/plan"
)

// minHidden is the number of hidden rows from which a scan considers the paths of its guards.
const minHidden = 64

// replanError ends an execution in which a scan should take the paths of a guard.
type replanError struct{ scan *plan.Scan }

func (replanError) Error() string { return "exec: a guard has shorter paths" }

// guardPaths returns paths to all visible rows with at most the given number of entries, or nil.
func (s *scan) guardPaths(x *run, most int) ([]*access.Path, error) {
	for _, g := range x.Guards[s.Scan] {
		if paths := g.Paths(s.Table, x.User); paths != nil {
			if v, err := x.view(); err != nil || access.Count(v, paths, most) <= most {
				return paths, err
			}
		}
	}
	return nil, nil
}

// countHidden counts a hidden row. It returns a replanError if a guard's paths have fewer entries than
// the execution has skipped rows. It checks that whenever their number has doubled.
func (s *scan) countHidden(x *run) error {
	if !s.wide {
		return nil
	}
	x.hidden++
	if x.hidden < minHidden || bits.OnesCount(uint(x.hidden)) > 1 {
		return nil
	}
	if paths, err := s.guardPaths(x, x.hidden); paths == nil || err != nil {
		return err
	}
	return replanError{s.Scan}
}
