package faults

import (
	"context"
	"time"

	"kalamlog.dev/kalam/test/chaos/history"
)

// required has the transactions that must commit in each run, because their checks pass if none does.
var required = []struct {
	kind history.Kind
	name string
}{{history.Deliver, "large"}, {history.Lists, "serializable"}}

// coverageTime is how long a healed cluster may take to commit them. It is not a guarantee of speed.
const coverageTime = 3 * time.Minute

// awaitRequired prolongs the round until each required transaction has committed in it or in an earlier one.
func (x *round) awaitRequired(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, coverageTime)
	defer cancel()
	for _, r := range required {
		for x.run.isUpgraded() && x.run.report.committed(r.kind) == 0 && !x.recorder.HasCommitted(r.kind) && ctx.Err() == nil {
			wait(ctx, 50*time.Millisecond)
		}
	}
}

func (r *Report) committed(kind history.Kind) (n int) {
	for i := range r.Results {
		n += r.Results[i].Succeeded[kind]
	}
	return n
}

// checkCoverage adds the numbers of the required transactions to the last result of a run.
func (r *Report) checkCoverage(last *Result) {
	for _, want := range required {
		if n := r.committed(want.kind); n > 0 {
			last.note("%d %s transactions have committed writes", n, want.name)
		} else {
			last.violate("coverage", "no %s transaction has committed a write", want.name)
		}
	}
}
