package log

import (
	"fmt"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
)

// Gap is a range of Raft indexes that a restored log skips: the backup ends at After, and the log
// goes on at To. The log that the backup is of may have given out the positions in between after
// the backup. Here they mean nothing.
type Gap struct{ After, To Index }

// restoreGap is how far a restored log jumps ahead, so that no index is given out that the log
// before may have given out too: at 10,000 entries a second it would have taken three years to get
// there.
const restoreGap Index = 1 << 40

// afterRestore returns where a log goes on that was restored at last.
func afterRestore(last Index) (Index, error) {
	if last > math.MaxInt64-restoreGap {
		return 0, fmt.Errorf("the log was restored too often: no index is left after %d", last)
	}
	return last + restoreGap, nil
}

// Lost returns a *problem.Error Trimmed if p lies in a gap, else nil. A client with such a position
// has seen changes that the restored backup does not have.
func (l *Log) Lost(p Position) error {
	for _, part := range p.parts {
		if part.Group > GroupID(len(l.groups)) {
			break
		}
		g := l.groups[part.Group-1]
		gaps := g.replica.gaps.Load()
		if gaps == nil {
			continue
		}
		for _, gap := range *gaps {
			if gap.After < part.Index && part.Index < gap.To {
				return problem.New(problem.Trimmed, "the position %s is from before this log was restored from a backup, which ends at %s", p,
					g.positionAt(gap.After)).WithHint("what came after the backup is lost: read again from the present state")
			}
		}
	}
	return nil
}

// RestoredSince reports whether the log of table t was restored or recovered at or after p.
func (l *Log) RestoredSince(t TableID, p Position) bool {
	group := l.GroupOf(Partition{Table: t})
	gaps := l.groups[group-1].replica.gaps.Load()
	return gaps != nil && slices.ContainsFunc(*gaps, func(gap Gap) bool { return p.Part(group).Index <= gap.After })
}

// loadGaps reads the gaps of the state.
func (r *replica) loadGaps() error {
	gaps, err := r.fold.Gaps()
	if err != nil {
		return fmt.Errorf("read the gaps of the log: %w", err)
	}
	r.gaps.Store(&gaps)
	return nil
}
