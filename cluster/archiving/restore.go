package archiving

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster/backup"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/large"
)

// Restore makes a data directory with the database of one moment, as backup.Restore does for a backup.
// In the result, Backup has the position and the time of that moment.
func (a *Archive) Restore(ctx context.Context, to Target, node backup.Target) (done backup.Restored, _ error) {
	runs, err := a.runs(ctx, "")
	if err != nil {
		return done, err
	}
	r := &replay{archive: a, histories: historiesOf(runs), target: to, progress: node.Progress}
	if r.route, r.warnings, err = to.choose(r.histories); err != nil {
		return done, err
	}
	for {
		if done, err = r.restore(ctx, node); !errors.Is(err, errReplayAgain) {
			done.Warnings = append(done.Warnings, r.warnings...)
			return done, err
		}
	}
}

// replay implements backup.Archived.
type replay struct {
	archive   *Archive
	histories []history
	route     history
	target    Target
	base      base
	applied   log.Position // as far as the replay has come
	newest    int64        // the time of the base backup or of the newest replayed entry
	omitted   []large.ID
	warnings  []string
	progress  *backup.Progress
}

func (r *replay) restore(ctx context.Context, node backup.Target) (backup.Restored, error) {
	r.base = base{}
	if err := r.archive.readJSON(ctx, r.route[0].baseKey(), &r.base); err != nil {
		return backup.Restored{}, err
	}
	about := r.base.About
	about.Term = max(about.Term, r.route.last().Term)
	for _, one := range r.route {
		about.FeatureVersion = max(about.FeatureVersion, uint32(one.Features))
		if r.target.isReachedBy(one.To) {
			break
		}
	}
	return backup.RestoreArchived(ctx, r.archive.location, about, r, node)
}

var errReplayAgain = errors.New("the restore must start again without some large transactions")

func (r *replay) Omitted() []large.ID { return r.omitted }

// EndsInCommit starts the restore again without the transactions that no reader had seen yet.
func (r *replay) EndsInCommit(unfinished large.Records) error {
	if r.target.isLatest() || r.omitted != nil { // at the end of the archive, they may have been acknowledged
		return nil
	}
	for _, tx := range unfinished {
		if tx.Decided != 0 {
			r.warnings = append(r.warnings, fmt.Sprintf("%s lies within the commit of a large transaction; %s", r.target, r.omit(tx)))
		}
	}
	if r.omitted != nil {
		return errReplayAgain
	}
	return nil
}

// omit plans to leave out tx if that is possible, and describes the outcome.
func (r *replay) omit(tx *large.Record) string {
	before := Target{Position: log.PositionOf(log.Part{Group: tx.Group, Index: tx.Decided - 1}), Source: r.route.last().ID}
	route, _, err := before.choose(r.histories)
	switch {
	case err != nil:
		return "it was completed, because no base backup precedes it"
	case tx.Exposed:
		return fmt.Sprintf("it was completed, because its definitions or topic records were already visible (%s precedes it)", before)
	case len(route) > len(r.route):
		r.route = route
	}
	r.omitted = append(r.omitted, tx.ID)
	return "it is omitted"
}

func (r *replay) Copy(ctx context.Context, w io.Writer, p wire.BackupPart) error {
	chunks, ok := r.base.Chunks[p.Name]
	if !ok {
		return r.archive.copyFile(ctx, w, r.route[0], p.Sha256)
	}
	keys := make([]string, len(chunks))
	for i, name := range chunks {
		keys[i] = r.route[0].partKey(name)
	}
	return r.archive.readEach(ctx, keys, func(content []byte) error {
		_, err := w.Write(content)
		return err
	})
}

func (r *replay) HasFile(ctx context.Context, sum string) (bool, error) {
	return r.archive.has(ctx, r.route[0].partKey(sum))
}

// Replay takes the groups that a position does not name to the time of its last entry.
func (r *replay) Replay(ctx context.Context, to backup.Replayer) (int64, error) {
	r.newest, r.applied = r.route[0].Base.Time, r.route[0].Base.position()
	for part := range r.target.Position.All() {
		if err := r.replayAddition(ctx, part.Group, to); err != nil {
			return 0, err
		}
		if err := r.replayGroup(ctx, part, math.MaxInt64, to); err != nil {
			return 0, err
		}
	}
	end, until := r.route.last().To, r.newest
	if r.target.isLatest() {
		until = math.MaxInt64
	} else if !r.target.Time.IsZero() {
		until = r.target.Time.UnixMicro()
	}
	for part := range end.position().All() {
		if r.target.Position.Part(part.Group).Index > 0 || int(part.Group) > to.Groups() {
			continue
		}
		if err := r.replayGroup(ctx, part, until, to); err != nil {
			return 0, err
		}
	}
	return min(until, end.Time), nil
}

var errReached = errors.New("the target time is reached")

// replayAddition replays the first group up to the entry that adds g, unless g exists.
func (r *replay) replayAddition(ctx context.Context, g log.GroupID, to backup.Replayer) error {
	end := r.route.last().To.position().Part(1)
	if int(g) > to.Groups() && r.target.Position.Part(1).Index == 0 {
		err := r.readGroup(ctx, end, func(entries []log.Entry) error {
			for i := 0; i < len(entries) && int(g) > to.Groups(); i++ {
				if err := r.applyInSteps(end, entries[i:i+1], to); err != nil {
					return err
				}
			}
			if int(g) <= to.Groups() {
				return errReached
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	if int(g) > to.Groups() {
		return fmt.Errorf("at %s, Raft group %d does not exist yet", r.target, g)
	}
	return nil
}

// replayGroup applies the entries up to end, but stops before the first one that is later than until.
func (r *replay) replayGroup(ctx context.Context, end log.Part, until int64, to backup.Replayer) error {
	return r.readGroup(ctx, end, func(entries []log.Entry) error {
		due, err := r.due(entries, until)
		return cmp.Or(r.applyInSteps(end, due, to), err)
	})
}

// readGroup passes the entries up to end that are not applied yet to use, until it returns errReached.
func (r *replay) readGroup(ctx context.Context, end log.Part, use func([]log.Entry) error) error {
	g, after := end.Group, r.applied.Part(end.Group).Index
	for _, one := range r.route {
		to := min(one.To.index(g), end.Index)
		err := r.archive.readEntries(ctx, one, g, after, to, use)
		if errors.Is(err, errReached) {
			return nil
		}
		if err != nil {
			return err
		}
		after = max(after, to)
	}
	return nil
}

// stepEntries is small, because each entry of a large transaction changes many rows.
const stepEntries = 64

// applyInSteps applies entries of the group of end, and reports the progress.
func (r *replay) applyInSteps(end log.Part, entries []log.Entry, to backup.Replayer) error {
	goal := r.target
	if goal.isLatest() {
		goal.Position = log.PositionOf(end)
	}
	for step := range slices.Chunk(entries, stepEntries) {
		last := step[len(step)-1]
		at, err := log.TimeOf(last)
		if err := cmp.Or(err, to.Replay(end.Group, step)); err != nil {
			return err
		}
		r.applied = r.applied.Max(log.PositionOf(log.Part{Group: end.Group, Index: last.Index}))
		r.progress.Reportf("replaying the log up to %s: at position %d:%d, %s", goal, end.Group, last.Index, time.UnixMicro(at).UTC().Format(TimeLayout))
	}
	return nil
}

// due returns the entries up to a time, and errReached if there are others.
func (r *replay) due(entries []log.Entry, until int64) ([]log.Entry, error) {
	for i, e := range entries {
		at, err := log.TimeOf(e)
		if err != nil || at > until {
			return entries[:i], cmp.Or(err, errReached)
		}
		r.newest = max(r.newest, at)
	}
	return entries, nil
}
