package backup

import (
	"context"
	"fmt"
	"strings"

	"kalamlog.dev/kalam/internal/clock"
	"kalamlog.dev/kalam/internal/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// invalidateLagging corrects the definitions that are newer than the rows of their tables, and
// records a warning for each. It returns the position of its last write.
func (r *restore) invalidateLagging(ctx context.Context, l *log.Restoring) (at log.Position, err error) {
	v, err := r.state.View()
	if err != nil {
		return at, fmt.Errorf("open view: %w", err)
	}
	lagging := v.LaggingTables()
	if err := v.Close(); err != nil {
		return at, err
	}
	// This writer leaves the copies to the first start. Otherwise an interrupted recovery could
	// store a copy without its original, and could not be repeated.
	w := materializer.NewWriter(l)
	for _, one := range lagging {
		t, changes := one.Invalidate()
		warning := t.QualifiedName() + " may lack writes that preceded the last change of its definition"
		r.warnings = append(r.warnings, strings.Join(append([]string{warning}, changes...), "; "))
		if len(changes) == 0 {
			continue
		}
		ms, err := r.state.Catalog().ReplaceTable(t, clock.Micros(clock.System{}))
		if err != nil {
			return at, fmt.Errorf("alter %s: %w", t.QualifiedName(), err)
		}
		receipt, err := w.Write(ctx, &catalog.Batch{Caller: identity.Root.Name, Mutations: ms})
		if err != nil {
			return at, fmt.Errorf("alter %s: %w", t.QualifiedName(), err)
		}
		at = receipt.Position
	}
	return at, nil
}
