package purge

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/flusher/host"
	"kalamlog.dev/kalam/flusher/job"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
)

// record is an unfinished purge: its rows in system.jobs and system.purges. The exported fields
// are the column plan.
type record struct {
	status  job.Status
	table   log.TableID
	step    string
	version int64 // of the row in system.purges; catalog.AnyVersion before it is written

	Changes purgedOffsets `json:"changes,omitempty"` // the purged versions before Ends
	Ends    []log.Offset  `json:"ends,omitempty"`
	// KeepHistory is set if neither the table nor its views can hold a matching row.
	KeepHistory bool `json:"keep_history,omitempty"`
	// KeepViews is set if that is true of the views, although the table may hold dropped columns.
	KeepViews bool `json:"keep_views,omitempty"`
	// Traceable is set if Changes has all matching versions that views may have received.
	Traceable bool `json:"traceable,omitempty"`
	// Views has the traced views that are not clean yet. Other views lose all of their history.
	Views    map[log.TableID]*viewTrace `json:"views,omitempty"`
	PastOnly bool                       `json:"past_only,omitempty"` // see manifest.PurgeRequest
	// Turn is the table whose maintainer runs the purge, or 0 for the purged table.
	Turn log.TableID `json:"turn,omitempty"`
	// Pending has the tables of Before that the current step has yet to rewrite, or to cut again.
	Pending []log.TableID `json:"pending,omitempty"`
	Erasure
}

// purgedOffsets gives manifest.Offsets a JSON encoding.
type purgedOffsets manifest.Offsets

// MarshalJSON implements json.Marshaler.
func (o purgedOffsets) MarshalJSON() (_ []byte, err error) {
	raw := map[log.PartitionID][]byte{}
	for p, set := range o {
		set.RunOptimize()
		if raw[p], err = set.ToBytes(); err != nil {
			return nil, err
		}
	}
	return json.Marshal(raw)
}

// UnmarshalJSON implements json.Unmarshaler.
func (o *purgedOffsets) UnmarshalJSON(text []byte) error {
	var raw map[log.PartitionID][]byte
	err := json.Unmarshal(text, &raw)
	*o = purgedOffsets{}
	for p, bits := range raw {
		(*o)[p] = roaring64.New()
		if err == nil {
			err = (*o)[p].UnmarshalBinary(bits)
		}
	}
	return err
}

// The columns of system.purges.
const (
	purgeJob = iota
	purgeTable
	purgeStep
	purgePlan
)

// savePurge writes both rows of r, unless they have changed. A former leader therefore cannot undo
// the progress of its successor, or revive a canceled job.
func (pg *Purger) savePurge(ctx context.Context, r *record) error {
	ms, err := host.ReadTable(pg.node, catalog.SystemPurges, r.mutations)
	if err != nil {
		return err
	}
	receipt, err := pg.node.WriteAsRoot(ctx, ms...)
	if err != nil {
		return err
	}
	r.version = int64(receipt.Applied[0].Offset)
	if r.status.State.Ended() {
		pg.options.Ended(r.status.State, nil)
	}
	return nil
}

func (r *record) mutations(v *materializer.View, purges *catalog.Table) ([]mutation.Mutation, error) {
	var m mutation.Mutation
	plan, err := json.Marshal(r)
	switch id := datum.TextOf(r.status.ID); {
	case err != nil:
	case r.status.State.Ended():
		m, err = purges.KeyMutation(mutation.Remove, []datum.Value{id})
	case r.version == mutation.AnyVersion && len(plan) > manifest.DefaultBatchBytes/2: // it can still grow
		err = problem.New(problem.TooExpensive, "the condition selects too many rows for one purge").WithHint("divide it into several statements")
	default:
		m, err = purges.RowMutation(mutation.Upsert, []datum.Value{
			purgeJob: id, purgeTable: datum.IntOf(datum.BigInt, int64(r.table)), purgeStep: datum.TextOf(r.step), purgePlan: datum.BlobOf(plan),
		})
	}
	if err != nil {
		return nil, err
	}
	m.Version = r.version
	status, err := r.status.Mutation(v.Catalog().TableByID(catalog.SystemJobs))
	return []mutation.Mutation{m, status}, err
}

// loadPurge returns a problem.UnknownJob if the purge has ended.
func (pg *Purger) loadPurge(id string) (*record, error) {
	return host.Read(pg.node, func(v *materializer.View) (*record, error) {
		stored, err := host.SystemRow(v, catalog.SystemPurges, id)
		if problem.Is(err, problem.KeyNotFound) {
			return nil, job.Unknown(id)
		} else if err != nil {
			return nil, err
		}
		r := &record{table: log.TableID(stored.Row.Column(purgeTable).Int()), step: stored.Row.Column(purgeStep).Str(), version: int64(stored.Version)}
		if err := json.Unmarshal([]byte(stored.Row.Column(purgePlan).Str()), r); err != nil {
			return nil, fmt.Errorf("decode the plan of job %s: %w", id, err)
		}
		r.status, err = job.Load(pg.node, id)
		return r, err
	})
}
