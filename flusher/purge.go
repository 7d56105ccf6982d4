package flusher

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

const kindPurge = "purge"

// PurgeHost is what purges need of the server and its cluster.
type PurgeHost interface {
	// Barrier waits until this node has applied all acknowledged writes.
	Barrier(ctx context.Context) (log.Position, error)
	// Lost returns an error if a restore or a recovery has lost a position.
	Lost(at log.Position) error
	Catalog() *catalog.Catalog
	// AwaitView waits until a derived table includes all applied writes.
	AwaitView(ctx context.Context, t *catalog.Table) error
	// EraseEverywhere calls Flusher.Erase on every node. Its error names those that have not finished.
	EraseEverywhere(ctx context.Context, e Erasure) error
	// EraseHere erases this node's files. It calls dataFiles when queries no longer read old ones.
	EraseHere(ctx context.Context, e Erasure, dataFiles func() error) error
}

// purgeRecord is an unfinished purge: its rows in system.jobs and system.purges. The exported fields
// are the column plan.
type purgeRecord struct {
	status  Status
	table   log.TableID
	step    string
	version int64 // of the row in system.purges; mutation.AnyVersion before it is written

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
		if (*o)[p] = roaring64.New(); err == nil {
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

// Purge selects versions of rows, and records a job that erases them. The leader runs the job, but any
// node can start it.
func (f *Flusher) Purge(ctx context.Context, q manifest.PurgeRequest) (report manifest.PurgeReport, err error) {
	if f.options.Purges == nil {
		return report, problem.New(problem.Unsupported, "this server runs no purges")
	}
	if _, err := f.options.Purges.Barrier(ctx); err != nil {
		return report, err
	}
	r, warnings, err := f.selectRows(ctx, q)
	if err != nil {
		return report, err
	}
	report = manifest.PurgeReport{Rows: r.status.Rows, Changes: manifest.Offsets(r.Changes).Count(), Warnings: warnings}
	if q.Commit == nil {
		return f.preview(ctx, q, r, report)
	}
	t := q.Table
	r.step, r.version = purgeSteps()[0].name, mutation.AnyVersion
	r.status = Status{
		ID: newJobID(kindPurge, f.options.Clock), Kind: kindPurge, Namespace: t.Namespace, Table: t.Name, State: Created, Location: manifest.TableFolder(t),
		Rows: r.status.Rows, Created: clock.Micros(f.options.Clock), Node: f.options.Node,
	}
	ms, err := viewTable(f, catalog.SystemPurges, r.mutations)
	if err == nil {
		err = q.Commit(ms)
	}
	if err != nil {
		return report, err
	}
	f.wakePurges()
	report.Job = r.status.ID
	return report, nil
}

// savePurge writes both rows of r, unless they have changed. A former leader therefore cannot undo
// the progress of its successor, or revive a canceled job.
func (f *Flusher) savePurge(ctx context.Context, r *purgeRecord) error {
	ms, err := viewTable(f, catalog.SystemPurges, r.mutations)
	if err != nil {
		return err
	}
	receipt, err := f.options.Writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: ms})
	if err != nil {
		return err
	}
	if r.version = int64(receipt.Applied[0].Offset); r.status.State.Ended() {
		f.metrics.jobs.WithLabelValues(string(r.status.State)).Inc()
	}
	return nil
}

func (r *purgeRecord) mutations(v *materializer.View, purges *catalog.Table) ([]mutation.Mutation, error) {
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
	job, err := r.status.mutation(v.Catalog().TableByID(catalog.SystemJobs))
	return []mutation.Mutation{m, job}, err
}

// loadPurge returns a problem.UnknownJob if the purge has ended.
func (f *Flusher) loadPurge(id string) (*purgeRecord, error) {
	return viewTable(f, catalog.SystemPurges, func(v *materializer.View, purges *catalog.Table) (*purgeRecord, error) {
		key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(id)})
		if err != nil {
			return nil, err
		}
		stored, err := v.Row(purges, 0, key)
		if problem.Is(err, problem.KeyNotFound) {
			return nil, unknownJob(id)
		} else if err != nil {
			return nil, err
		}
		r := &purgeRecord{table: log.TableID(stored.Row.Column(purgeTable).Int()), step: stored.Row.Column(purgeStep).Str(), version: int64(stored.Version)}
		if err := json.Unmarshal([]byte(stored.Row.Column(purgePlan).Str()), r); err != nil {
			return nil, fmt.Errorf("decode the plan of job %s: %w", id, err)
		}
		r.status, err = f.storedStatus(id)
		return r, err
	})
}

// unfinishedPurges returns the table of each purge, by the ID of its job.
func (f *Flusher) unfinishedPurges() (map[string]log.TableID, error) {
	return viewTable(f, catalog.SystemPurges, func(v *materializer.View, purges *catalog.Table) (map[string]log.TableID, error) {
		all := map[string]log.TableID{}
		for r, err := range v.Scan(purges, 0, storage.Range{}) {
			if err != nil {
				return nil, err
			}
			all[string([]byte(r.Row.Column(purgeJob).Str()))] = log.TableID(r.Row.Column(purgeTable).Int())
		}
		return all, nil
	})
}

// killPurge ends a purge. What it has removed stays removed.
func (f *Flusher) killPurge(ctx context.Context, id string) error {
	r, err := f.loadPurge(id)
	if err != nil {
		return err
	}
	r.status.State, r.status.Error, r.status.Finished = Cancelled, errKilled.Error(), clock.Micros(f.options.Clock)
	r.version = mutation.AnyVersion
	if err = f.savePurge(ctx, r); problem.Is(err, problem.KeyNotFound) {
		return unknownJob(id)
	}
	f.wakePurges()
	return err
}
