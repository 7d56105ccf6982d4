package manifest

import (
	"cmp"
	"sort"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Log has the methods of *log.Log that EndsAt needs.
type Log interface {
	Lost(log.Position) error
	Start(log.Partition) log.Offset
	OffsetBehind(log.Partition, log.Index) (log.Offset, error)
}

func errNoPositions() error {
	return problem.New(problem.Trimmed, "retention has removed these changes from the log")
}

// EndsAt is like log.Log.EndsAt, but also accepts the positions that a purge has taken out of the log.
// The log must have reached the position.
func EndsAt(v *materializer.View, l Log, t *catalog.Table, at log.Position) ([]log.Offset, error) {
	if err := l.Lost(at); err != nil {
		return nil, err
	}
	part := at.Part(v.Catalog().GroupOf(log.Partition{Table: t.ID}))
	ends, seen := make([]log.Offset, t.Partitions), log.Offset(part.Seen)
	for i := range ends {
		p := log.Partition{Table: t.ID, ID: log.PartitionID(i)}
		end, err := offsetAfter(v, l, p, part.Index)
		first := end
		if err == nil && part.Seen > 0 {
			first, err = offsetAfter(v, l, p, part.Index-1)
		}
		if err != nil {
			return nil, err
		}
		ends[i] = min(end, first+seen)
		seen -= ends[i] - first
	}
	return ends, nil
}

// offsetAfter returns the first offset of p that an entry after an index has made, or the end of p.
func offsetAfter(v *materializer.View, l Log, p log.Partition, index log.Index) (log.Offset, error) {
	logged, err := l.OffsetBehind(p, index)
	start := l.Start(p) // after the search, because it can move
	if err != nil || logged > start {
		return logged, err
	}
	if stored, err := v.Start(p); err != nil || stored.Offset == start && stored.Index <= index {
		return start, err
	}
	if end, err := SpansEnd(v, p); err != nil || end < start {
		return 0, cmp.Or(err, errNoPositions())
	}
	s, err := findSpan(spanRows(v, p, 0, true), func(s Span) bool { return s[0].Index <= index })
	if s == nil {
		return 0, cmp.Or(err, errNoPositions())
	}
	return s[sort.Search(len(s), func(i int) bool { return s[i].Index > index })-1].Offset, nil
}
