package repair

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
)

// checkNoneEvicted fails if a lost file had the only copy of a current event of a partition.
func (s *salvage) checkNoneEvicted(p log.PartitionID) error {
	if !s.Definition.Evicts {
		return nil
	}
	for r, err := range s.view.Versions(s.Definition, p) {
		if err != nil {
			return err
		}
		if r.Raw == nil && s.unlogged[p].Contains(uint64(r.Version)) {
			return problem.New(problem.Unsupported, "a lost data file has the only copy of evicted events; copy it back from a backup")
		}
	}
	return nil
}
