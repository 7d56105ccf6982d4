package cluster

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/internal/peer"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
)

// removingLog is a log in which node 2 is partly removed until the given time.
type removingLog struct {
	Log
	until time.Time
}

func (l removingLog) Members(context.Context) (log.Members, error) {
	list := []log.Member{{Replica: 1, Voter: true}}
	if time.Now().Before(l.until) {
		list = append(list, log.Member{Replica: 2, Partly: true, Leaving: true})
	}
	return log.Members{List: list}, nil
}

func TestFlushWaitsForARemoval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := removingLog{until: time.Now().Add(finishTimeout * 3 / 2)}
		f := newFiles(&Cluster{o: Options{Identity: log.Identity{Node: 1, Replica: 1}, Log: l, Net: new(peer.Net)}}, nil)
		files := []manifest.File{{Path: "data/a.parquet"}}
		if err := f.Spread(t.Context(), files); err == nil || !strings.Contains(err.Error(), "the removal of node 2 has not finished") {
			t.Errorf("during an interrupted removal: %v", err)
		}
		if err := f.Spread(t.Context(), files); err != nil || time.Now().Before(l.until) {
			t.Errorf("%v before the end of the removal: %v", time.Until(l.until), err)
		}
	})
}
