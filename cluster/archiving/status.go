package archiving

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"path/filepath"

	"kalamlog.dev/kalam/internal/system/clock"
)

// statusFile keeps the metrics right if a node restarts while the store is unavailable. Nothing else
// depends on it, so it is not synced.
const statusFile = "ARCHIVED"

type status struct {
	Archive    string `json:"archive"` // the folder of the cluster
	Restorable point  `json:"restorable"`
	BaseTime   int64  `json:"base_time"`
}

func (a *Archiver) loadStatus() {
	var s status
	content, err := os.ReadFile(filepath.Join(a.o.Dir, statusFile))
	if err == nil && json.Unmarshal(content, &s) == nil && s.Archive == a.o.Archive.pathOf(a.o.Cluster) {
		a.restorable.Store(&s.Restorable)
		a.newest.Store(&run{To: a.newest.Load().To, BaseTime: s.BaseTime})
	}
}

func (a *Archiver) keepStatus(ctx context.Context) {
	for clock.Sleep(ctx, a.o.heartbeat()) {
		a.saveStatus()
	}
}

// saveStatus ignores failures: an outdated file only overstates the lag.
func (a *Archiver) saveStatus() {
	content, err := json.Marshal(status{a.o.Archive.pathOf(a.o.Cluster), *a.restorable.Load(), a.newest.Load().BaseTime})
	if err != nil || bytes.Equal(content, a.saved) {
		return
	}
	name := filepath.Join(a.o.Dir, statusFile)
	if os.WriteFile(name+".tmp", content, 0o600) == nil && os.Rename(name+".tmp", name) == nil {
		a.saved = content
	}
}
