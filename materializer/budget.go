package materializer

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/meter"
	"kalamlog.dev/kalam/log"
)

// fallback is the allowance of a batch that has none. Replicas must agree on it, so it is fixed.
var fallback = meter.Allowance{Steps: 1 << 26, MaxSteps: 1 << 31, Bytes: 32 << 20}

// allowance returns the budget of a batch. A time limit on the caller's statements lowers it,
// because apply cannot be interrupted: all steps then take about an eighth of that time.
func (w *Writer) allowance(ctx context.Context) meter.Allowance {
	steps := cmp.Or(w.steps, meter.DefaultSteps)
	if limit := w.statementLimit(ctx); limit > 0 {
		steps = min(steps, max(limit.Nanoseconds()/256, 1<<20))
	}
	return meter.AllowanceOf(steps)
}

// statementLimit returns the time limit of the caller's statements, or 0 if there is none.
func (w *Writer) statementLimit(ctx context.Context) time.Duration {
	caller, ok := identity.FromContext(ctx)
	if !ok || w.catalog == nil {
		return 0
	}
	all := w.catalog().Rights()
	return all.LimitsOf(&caller).Within(all.TokenLimits(&caller)).Statement
}

// beginBudget gives the applier the budget of the batch at work. A batch of an earlier release has
// none and must have the result that it had. It is metered all the same, so that the operator
// learns which entry it is if the server does not survive it.
func (s *step) beginBudget(meta log.EntryMeta) {
	if s.reader.Budget != (meter.Allowance{}) {
		s.applier.Begin(s.reader.Budget, nil)
		return
	}
	if preview := meta.Index == 0; preview {
		s.applier.Begin(meter.AllowanceOf(s.m.all.steps), nil)
		return
	}
	if from, ok := s.m.all.budgetFrom[s.m.id]; ok && meta.Index >= from {
		s.applier.Begin(fallback, nil)
		return
	}
	s.applier.Begin(fallback, func() {
		s.m.all.logger.Warn("applying an expensive write of an earlier release without a limit; "+
			"if the server does not get past it, set storage.budget_from on every node",
			"budget_from", fmt.Sprintf("%d:%d", s.m.id, meta.Index), "user", string(s.reader.Caller))
	})
}
