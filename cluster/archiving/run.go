package archiving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
)

const runsFolder = "runs"

// point is a moment of a cluster. Its position has every write that was acknowledged before its time.
type point struct {
	Indexes []log.Index `json:"indexes"` // by Raft group
	Time    int64       `json:"time"`    // microseconds UTC
}

func pointOf(p log.Position, groups int, micros int64) point {
	indexes := make([]log.Index, groups)
	for part := range p.All() {
		indexes[part.Group-1] = part.Index
	}
	return point{Indexes: indexes, Time: micros}
}

// index returns the index of a Raft group, which is 0 if the group was added later.
func (p point) index(g log.GroupID) log.Index {
	if int(g) > len(p.Indexes) {
		return 0
	}
	return p.Indexes[g-1]
}

func (p point) position() log.Position {
	parts := make([]log.Part, len(p.Indexes))
	for i, index := range p.Indexes {
		parts[i] = log.Part{Group: log.GroupID(i + 1), Index: index}
	}
	return log.PositionOf(parts...)
}

// run describes a part of the log that one process has archived without interruption. The entries
// after From and up to To are stored, with the data files that they add.
type run struct {
	ID      string     `json:"id"`
	Parent  string     `json:"parent,omitempty"` // the run that has the entries up to From
	Cluster string     `json:"cluster"`
	Origin  string     `json:"origin"` // Options.Lineage
	Node    log.NodeID `json:"node"`
	Started int64      `json:"started"`

	From     point  `json:"from"`
	To       point  `json:"to"`
	Base     *point `json:"base,omitempty"`      // of the run's base backup, once that is complete
	BaseTime int64  `json:"base_time,omitempty"` // of the last base backup, which may be an ancestor's

	LastEntries []string        `json:"last_entries"` // their checksums by Raft group; "" if unknown
	Term        uint64          `json:"term"`
	Features    feature.Version `json:"feature_version"`
	TimeReset   int64           `json:"time_reset,omitempty"` // log.Log.ResetAt
	Expired     bool            `json:"expired,omitempty"`    // the run is being deleted

	damage error // why the description cannot be read
}

func (r run) key() string         { return path.Join(runsFolder, r.Cluster, r.ID) }
func (r run) folder() string      { return r.Cluster + "/" + r.ID }
func (r run) baseKey() string     { return r.folder() + "/base" }
func (r run) usesFolder() string  { return r.folder() + "/uses" }
func (r run) partsFolder() string { return r.Cluster + "/parts" }

func (r run) partKey(sum string) string      { return r.partsFolder() + "/" + sum }
func (r run) logFolder(g log.GroupID) string { return fmt.Sprintf("%s/log/%d", r.folder(), g) }

// handover is how long a former leader may go on archiving, including the difference of the clocks.
const handover = 30 * time.Second

// precedes reports whether r had ended when next began.
func (r run) precedes(next run) bool {
	if r.Node != next.Node && r.Cluster == next.Cluster {
		return r.To.Time <= next.Started+handover.Microseconds()
	}
	return r.To.Time <= next.Started
}

// runs returns the runs of a cluster, or of all clusters for "". The run that reaches furthest is first.
func (a *Archive) runs(ctx context.Context, cluster string) ([]run, error) {
	all, err := a.readRuns(ctx, cluster)
	if slices.ContainsFunc(all, func(r run) bool { return r.Expired }) { // its successor may be newer than the listing
		return a.readRuns(ctx, cluster)
	}
	return all, err
}

func (a *Archive) readRuns(ctx context.Context, cluster string) (all []run, _ error) {
	names, err := a.names(ctx, path.Join(runsFolder, cluster))
	if err != nil {
		return nil, fmt.Errorf("list the archive in %s: %w", a.location, err)
	}
	for name := range names {
		var r run
		r.Cluster, r.ID, _ = strings.Cut(path.Join(cluster, name), "/")
		id, err := uuid.Parse(r.ID)
		if err != nil {
			continue
		}
		switch err := a.readJSON(ctx, r.key(), &r); {
		case errors.Is(err, errMissing):
			r.Expired = true
		case isDamaged(err):
			r.Started = time.Unix(id.Time().UnixTime()).UnixMicro()
			r.damage, r.To.Time = err, r.Started
		case err != nil:
			return nil, err
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b run) int { return cmp.Or(cmp.Compare(b.To.Time, a.To.Time), cmp.Compare(b.ID, a.ID)) })
	return all, nil
}
