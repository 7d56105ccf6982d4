package backup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/manifest"
)

const (
	// viewAttempts and viewPause bound the wait for a position at which the Raft groups agree.
	viewAttempts = 1000
	viewPause    = 5 * time.Millisecond
	// copyAttempts of those also wait for the copies of definitions, which interrupted DDL may
	// never write. A restore corrects that.
	copyAttempts = 100
)

// consistentView opens a view in which no Raft group depends on an entry that another one lacks. If
// there is none and allowStale is set, it accepts unmet fences and reports the view as stale.
func consistentView(ctx context.Context, state manifest.Viewer, allowStale bool) (_ *materializer.View, stale bool, _ error) {
	for attempt := 1; ; attempt++ {
		v, err := state.View()
		if err != nil {
			return nil, false, fmt.Errorf("open view: %w", err)
		}
		unmet, err := v.UnmetFences()
		last, catalogLags := attempt == viewAttempts, len(v.NewerCopies()) > 0
		copied := attempt > copyAttempts || len(v.LaggingTables())+len(v.PendingDrops()) == 0
		if err == nil && !catalogLags && copied && (len(unmet) == 0 || last && allowStale) {
			return v, len(unmet) > 0, nil
		}
		switch err = errors.Join(err, v.Close()); {
		case err != nil:
			return nil, false, err
		case last && catalogLags:
			return nil, false, problem.New(problem.Overloaded, "this node cannot take a consistent backup, because its catalog is behind its tables").
				WithHint("ask another node; if this is the only survivor, stop it, copy its data directory, and run kalam cluster recover")
		case last:
			return nil, false, problem.New(problem.Overloaded, "this node cannot take a consistent backup, because it lags in Raft group %d", unmet[0].Needs.Group).
				WithHint("retry, or ask another node")
		case !clock.Sleep(ctx, viewPause):
			return nil, false, context.Cause(ctx)
		}
	}
}
