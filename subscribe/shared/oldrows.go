package shared

import (
	"bytes"
	"context"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/changelog"
	"kalamlog.dev/kalam/subscribe/scan"
)

// collectOldRows reads the changes between the earlier position and the view.
func (r *liveResult) collectOldRows(ctx context.Context) error {
	b := r.build
	last := b.view.Position().Part(r.options.Log.TableGroup(r.query.Table.ID)).Index
	if err := r.skimOldRows(ctx, last); err != nil {
		return err
	}
	b.turns.Expect(r.options.Log.Backlog(r.query.Table, b.changed.Position()))
	for bytes := r.backlog.Probe(r.budget()); ; bytes = r.budget() { // the first step may have no slot
		if admission.Yield(ctx) != nil {
			return context.Cause(ctx)
		}
		var done bool
		_, err := r.options.Scanner.Step(ctx, &b.turns, func(context.Context) (err error) {
			done, err = changelog.ReadUpTo(b.changed, last, bytes, r.keepOldRow)
			return err
		})
		if err != nil {
			return err
		}
		if done {
			b.changed.Close()
			b.changed = nil
			return nil
		}
		if err := r.countOldRows(); err != nil {
			return err
		}
	}
}

func (r *liveResult) countOldRows() error {
	if r.build.bytes > r.options.ResultBytes {
		return problem.New(problem.Trimmed, "too much has changed since %s", r.at)
	}
	if r.memory.Resize(r.build.bytes) != nil {
		return problem.New(problem.Trimmed, "there is no memory for the changes since %s", r.at)
	}
	return nil
}

// skimOldRows takes the changes up to the entry last from passes over the log that others share, while there
// are many. Those that it omits concern no row of the result.
func (r *liveResult) skimOldRows(ctx context.Context, last log.Index) error {
	b := r.build
	for !b.skimmed && len(r.query.Limits) > 0 {
		if b.skim == nil {
			if b.skim = r.options.Watches.Skim(r.options.Materializer, r.query.Candidates(), b.changed.Position()); b.skim == nil {
				break
			}
		}
		if err := b.skim.Wait(ctx); err != nil {
			return err
		}
		for _, found := range b.skim.Changes {
			c, err := row.DecodeChange(found.Record)
			if err == nil && found.Index <= last {
				err = r.keepOldRow(c)
			}
			if err != nil {
				return err
			}
		}
		if err := r.countOldRows(); err != nil {
			return err
		}
		rest, err := r.openTail(b.skim.Reached)
		if err != nil {
			return err
		}
		b.changed.Close()
		b.changed, b.skimmed = rest, b.skim.Dense || b.skim.Reached.Part(r.options.Log.TableGroup(r.query.Table.ID)).Index > last
		b.skim = nil
	}
	b.skimmed = true
	return nil
}

// oldRowBytes is the approximate size of an entry of resultBuild.old, excluding its key and row.
const oldRowBytes = 48

// keepOldRow keeps the row before the first change of each key.
func (r *liveResult) keepOldRow(c row.Change) error {
	b, id := r.build, scan.RowID(c.Key, c.Partition.ID)
	if _, known := b.old[id]; known {
		return nil
	}
	_, matched, err := r.decodeMatch(c.Old)
	if err != nil {
		return err
	}
	b.old[id] = nil
	if matched {
		b.old[id] = bytes.Clone(c.Old)
	}
	b.bytes += len(id) + len(b.old[id]) + oldRowBytes
	return nil
}
