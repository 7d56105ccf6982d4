package derived

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/groupcall"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
)

// buildState is what a statement that waits for a generation needs to know of it.
type buildState struct {
	Serves    bool // it writes the rows of the table, and no jobs are being rescheduled
	HasErrors bool // some rows are left out
	Stopped   bool
	Cause     string // of the stop
}

type generationID struct {
	Table  log.TableID
	Number uint32
}

const callBuildState groupcall.Name[generationID, buildState] = "state of a build"

// ServeBuilds lets other nodes wait for the views and queues of the groups that this one serves.
func ServeBuilds(p *log.Placement, m *materializer.Materializer) {
	callBuildState.Handle(p, func(_ context.Context, _ log.GroupID, id generationID) (buildState, error) {
		t := m.Catalog().TableByID(id.Table)
		if t == nil || t.Derived.Generation(id.Number) == nil { // the caller's catalog will show that too
			return buildState{}, nil
		}
		return readBuildState(m, t, t.Derived.Generation(id.Number))
	})
}

func readBuildState(m *materializer.Materializer, t *catalog.Table, g *catalog.Generation) (buildState, error) {
	status, err := m.Readiness().ViewStatus(t, g)
	if err != nil {
		return buildState{}, err
	}
	if status.Stopped {
		return buildState{Stopped: true, Cause: status.Cause(g, m.Catalog().OwnerOf(t.Object()))}, nil
	}
	busy, err := m.Readiness().IsRescheduling(t)
	return buildState{Serves: status.Serves() && !busy, HasErrors: status.Errors > 0}, err
}

// buildStateOf asks another node if necessary. The statement has committed, so it cannot be forwarded.
func (s *Definer) buildStateOf(ctx context.Context, t *catalog.Table, g *catalog.Generation) (buildState, error) {
	state, err := readBuildState(s.Materializer, t, g)
	if _, elsewhere := log.GroupsElsewhere(err); elsewhere {
		return callBuildState.Call(ctx, s.Log.Placement(), s.Log.GroupOf(log.Partition{Table: t.ID}), generationID{t.ID, g.Number})
	}
	return state, err
}
