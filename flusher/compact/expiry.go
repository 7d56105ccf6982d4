package compact

import (
	"kalamlog.dev/kalam/flusher/history"
	"kalamlog.dev/kalam/flusher/retention"
	"kalamlog.dev/kalam/materializer/manifest"
)

// expiryStep returns the step that removes the oldest expired rows of a topic, if it is worthwhile.
//
// Retention removes only whole runs, from the oldest on. With a size limit, the partitions of a topic expire
// at different rates, so one row of a quiet partition would keep all later runs of a busy one. The step
// begins at the first run with expired rows, because the rows of a partition must expire in order.
func (c *Compactor) expiryStep(files *history.Table, runs []manifest.Run, l retention.Lifetime, full bool) (s compactionStep, ok bool) {
	if files.Definition.Topic == nil {
		return s, false
	}
	cutoffs := l.Cutoffs(files, c.node.Now())
	if len(cutoffs) == 0 || !full && !isMostlyExpired(runs, cutoffs) {
		return s, false
	}
	for _, run := range runs {
		expired := cutoffs.CountIn(&run)
		if expired == 0 && len(s.runs) == 0 {
			continue
		}
		run.Kept = max(0, run.Kept-expired)
		if expired == 0 || s.wouldProlong(&run, l) || s.add(run, c.options.FileRows) {
			break
		}
	}
	s.expired = cutoffs.Within(s.runs)
	return s, len(s.runs) > 0
}

// isMostlyExpired reports whether expired rows take half of the space of runs. It is false while retention
// can remove the oldest run, and if only one run is affected, which usually expires soon as a whole.
func isMostlyExpired(runs []manifest.Run, cutoffs manifest.Cutoffs) bool {
	var affected int
	var expired, total float64
	for i := range runs {
		run := &runs[i]
		if n := cutoffs.CountIn(run); n > 0 {
			affected++
			expired += float64(run.Bytes) * float64(n) / float64(run.Rows)
		}
		total += float64(run.Bytes)
	}
	return affected > 1 && 2*expired >= total && !cutoffs.Cover(&runs[0])
}
