package archiving

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/logstart"
	"kalamlog.dev/kalam/materializer/manifest"
)

var (
	// errUnreadable marks a failed read of local data, which causes a gap if it persists.
	errUnreadable = errors.New("the cluster cannot read what the archive lacks")
	// errBroken reports that a run cannot be continued.
	errBroken = errors.New("the archive cannot be continued")
)

// shipper appends to a run. It is not safe for concurrent use.
type shipper struct {
	*Options
	run  run         // as it is stored
	sent []log.Index // by Raft group: the uploaded entries, which may exceed run.To
}

// present returns the current point of the cluster.
func (o *Options) present(ctx context.Context) (point, error) {
	now := clock.Micros(o.Clock)
	at, err := o.Backups.Position(ctx)
	return pointOf(at, o.Log.Groups(), now), err
}

// resume starts a run that continues this cluster's archive if possible.
func (o *Options) resume(ctx context.Context) (*shipper, error) {
	runs, err := o.Archive.runs(ctx, o.Cluster)
	if err != nil {
		return nil, err
	}
	if err := o.Log.NewCatchUp().Wait(ctx); err != nil {
		return nil, err
	}
	for _, h := range historiesOf(runs) {
		last := h.last()
		ok, err := o.canContinue(ctx, last)
		if err != nil {
			return nil, err
		}
		if ok {
			if len(h.bases()) == 0 {
				last.BaseTime = 0
			}
			return o.startAfter(ctx, last)
		}
	}
	return o.startAnew(ctx)
}

// canContinue reports whether r ends with entries of this cluster's log. A copy of the data directory
// has the same cluster ID, but other entries.
func (o *Options) canContinue(ctx context.Context, r run) (bool, error) {
	if r.damage != nil || len(r.To.Indexes) > o.Log.Groups() || !o.followsReset(r) || !o.Log.Covers(r.To.position()) {
		return false, nil //nolint:nilerr // a damaged run is replaced by a new one
	}
	for i, sum := range r.LastEntries {
		if sum == "" {
			continue
		}
		if found, err := o.entrySum(ctx, log.GroupID(i+1), r.To.Indexes[i]); err != nil || found != sum {
			return false, err
		}
	}
	return true, nil
}

// entrySum returns the checksum of an entry, or "" if no node can read it.
func (o *Options) entrySum(ctx context.Context, g log.GroupID, index log.Index) (string, error) {
	if index == 0 {
		return "", nil
	}
	batch, err := o.fetchEntries(ctx, g, entryRange{After: index - 1, To: index})
	if errors.Is(err, errUnreadable) {
		return "", nil
	}
	if err != nil || len(batch.Content) == 0 {
		return "", err
	}
	return checksum(batch.Content[entryHeader:]), nil
}

// startAnew starts a run without a parent.
func (o *Options) startAnew(ctx context.Context) (*shipper, error) {
	now, err := o.present(ctx)
	if err != nil {
		return nil, err
	}
	r := run{Cluster: o.Cluster, Origin: o.Lineage, To: now, TimeReset: o.Log.ResetAt()}
	for i, index := range now.Indexes {
		sum, err := o.entrySum(ctx, log.GroupID(i+1), index)
		if err != nil {
			return nil, err
		}
		r.LastEntries = append(r.LastEntries, sum)
	}
	return o.startAfter(ctx, r)
}

// startAfter starts a run at the end of r.
func (o *Options) startAfter(ctx context.Context, r run) (*shipper, error) {
	id, err := uuid.NewV7()
	if err != nil {
		return nil, err
	}
	r.ID, r.Parent, r.From, r.Base = id.String(), r.ID, r.To, nil
	r.Node, r.Started = o.Log.Node(), max(clock.Micros(o.Clock), r.To.Time)
	if err := o.Archive.writeJSON(ctx, r.key(), r); err != nil {
		return nil, err
	}
	return &shipper{Options: o, run: r, sent: slices.Clone(r.To.Indexes)}, nil
}

// ship extends the run to the present, and records a base backup unless it is nil. Without new entries,
// it does nothing if the run was extended within the time idle.
func (s *shipper) ship(ctx context.Context, based *point, idle time.Duration) error {
	recent := based == nil && !clock.Elapsed(time.UnixMicro(s.run.To.Time), s.Clock.Now(), idle)
	if recent && !s.lacksGroups() && s.run.To.position().Covers(s.Log.Position()) {
		return nil
	}
	to, err := s.present(ctx)
	if err != nil || recent && s.run.To.position().Covers(to.position()) {
		return err
	}
	if err := s.checkRun(ctx); err != nil {
		return err
	}
	s.sent = append(s.sent, make([]log.Index, len(to.Indexes)-len(s.sent))...) // for added groups
	for part := range to.position().All() {
		for s.sent[part.Group-1] < part.Index {
			if err := s.shipObject(ctx, part.Group, part.Index); err != nil {
				return err
			}
		}
	}
	return s.commit(ctx, to, based)
}

func (s *shipper) checkRun(ctx context.Context) error {
	if !s.followsReset(s.run) {
		return fmt.Errorf("%w: the time of the log was reset", errBroken)
	}
	var stored run
	err := s.Archive.readJSON(ctx, s.run.key(), &stored)
	if isDamaged(err) || stored.Expired {
		return s.Archive.damaged(s.run.key(), errors.New("it was deleted or damaged"))
	}
	return err
}

// shipObject uploads the next entries of a group, and their data files.
func (s *shipper) shipObject(ctx context.Context, g log.GroupID, to log.Index) error {
	after := s.sent[g-1]
	batch, err := s.fetchEntries(ctx, g, entryRange{After: after, To: to, WithFiles: true})
	if err != nil {
		return err
	}
	for _, added := range batch.Files {
		if err := s.uploadFile(ctx, s.run, added.File.file(), log.Part{Group: g, Index: added.Index}); err != nil {
			return err
		}
	}
	if err := s.Archive.write(ctx, s.run.logKey(g, after+1, batch.Last), batch.Content); err != nil {
		return err
	}
	s.sent[g-1] = batch.Last
	return nil
}

// readApplied returns the content of the next log object. This node has applied q.To.
func (o *Options) readApplied(g log.GroupID, q entryRange) (entryBatch, error) {
	batch := entryBatch{Last: q.After}
	for batch.Last < q.To && len(batch.Content) < logObjectBytes {
		entries, read, err := o.Log.Entries(g, batch.Last, q.To)
		if err != nil {
			return batch, fmt.Errorf("%w: %w", errUnreadable, err)
		}
		for _, e := range entries {
			batch.Content = appendEntry(batch.Content, e)
		}
		batch.Last = read
	}
	if !q.WithFiles {
		return batch, nil
	}
	changes, err := o.fileChanges(g, q.After, batch.Last)
	if err != nil {
		return batch, fmt.Errorf("%w: system.data_files: %w", errUnreadable, err)
	}
	for _, c := range changes {
		f, err := manifest.AddedFile(o.State.Catalog(), c)
		if err != nil {
			return batch, err
		}
		if f != nil {
			batch.Files = append(batch.Files, addedFile{wantedFile{Path: f.Path, Bytes: f.Bytes, Checksum: f.Checksum}, c.Index})
		}
	}
	return batch, nil
}

// fileChanges returns the changes that a range of entries has made to system.data_files.
func (o *Options) fileChanges(g log.GroupID, after, last log.Index) (all []log.Record, _ error) {
	p := log.Partition{Table: catalog.SystemDataFiles, ID: log.PartitionID(g - 1)}
	from, errFrom := o.Log.OffsetBehind(p, after)
	end, errEnd := o.Log.OffsetBehind(p, last)
	start, err := manifest.InView(o.State, func(v *materializer.View) (logstart.Record, error) { return v.Start(p) })
	if err := errors.Join(errFrom, errEnd, err); err != nil {
		return nil, err
	}
	if start.Index > after {
		return nil, errors.New("retention has removed its changes")
	}
	for from < end {
		records, err := o.Log.Read(p, from, logObjectBytes)
		if err != nil {
			return nil, err
		}
		all = append(all, records[:min(len(records), int(end-from))]...)
		from += log.Offset(len(records))
	}
	return all, nil
}

// commit rewrites the description of the run, which makes the uploaded entries part of the archive.
func (s *shipper) commit(ctx context.Context, to point, based *point) error {
	r := s.run
	r.To, r.Features, r.LastEntries = to, s.Features.Active(), slices.Clone(r.LastEntries)
	if based != nil {
		r.Base, r.BaseTime = based, based.Time
	}
	r.To.Time = max(to.Time, s.run.To.Time, r.BaseTime)
	r.LastEntries = append(r.LastEntries, make([]string, len(to.Indexes)-len(r.LastEntries))...)
	for i, index := range to.Indexes {
		g := log.GroupID(i + 1)
		r.Term = max(r.Term, s.Log.LeaderOf(g).Term)
		if index == s.run.To.index(g) {
			continue
		}
		sum, err := s.entrySum(ctx, g, index)
		if err != nil {
			return err
		}
		r.LastEntries[i] = sum
	}
	if err := s.Archive.writeJSON(ctx, r.key(), r); err != nil {
		return err
	}
	s.run = r
	return nil
}
