package subscribe

import (
	"context"
	"math"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// replayIndex is the log entry in which the cursors of changes from data files lie. The first entry of
// a Raft group has no changes, so these cursors precede all others.
const replayIndex = 1

const historyRemoved = "changes have been removed from the history"

// replayCursor returns the cursor after the last change from data files. Its tag covers both the query
// and the bookmark's checksum.
func (s *Subscription) replayCursor() log.Position {
	b := s.replay.Bookmark()
	group := s.registry.options.Log.GroupOf(log.Partition{Table: s.table})
	part := log.Part{Group: group, Index: replayIndex, Seen: uint32(min(b.Count+1, math.MaxUint32))}
	return log.PositionOf(part).WithTag(tagOf(b.Checksum ^ uint64(s.query.tag)))
}

// openReplay starts in the data files if the request begins at the earliest change, or at a cursor
// from these files. A cursor that is no longer valid causes a reset.
func (s *Subscription) openReplay(ctx context.Context) error {
	o, q := &s.registry.options, &s.request
	part := s.from.Part(o.Log.GroupOf(log.Partition{Table: s.table}))
	resumes := part.Index == replayIndex && part.Seen > 0 && s.from.Tag() > voidTag
	if o.Archive == nil || s.table < catalog.FirstUserTable || !resumes && (q.Since == nil || *q.Since != Earliest) {
		return nil
	}
	if resumes {
		return s.resumeReplay(ctx, uint64(part.Seen-1))
	}
	var err error
	if s.replay, err = o.Archive.Replay(ctx, s.table); err != nil {
		return err
	}
	if s.from, s.inFiles = s.replay.Until(), !s.replay.Done(); s.inFiles {
		s.from = s.replayCursor()
	}
	q.From = new(s.from)
	return nil
}

func (s *Subscription) resumeReplay(ctx context.Context, count uint64) (err error) {
	o := &s.registry.options
	for current := false; ; current = true {
		if s.replay, err = o.Archive.Replay(ctx, s.table); err == nil {
			err = s.replay.Seek(ctx, count)
		}
		if err != nil && !problem.Is(err, problem.Trimmed) {
			return err
		}
		if s.inFiles = err == nil && s.replayCursor().Tag() == s.from.Tag(); s.inFiles {
			return nil
		}
		if current {
			s.startOverBecause(historyRemoved)
			return nil
		}
		// The cursor may be from a node that is ahead of this one.
		if _, err := o.Log.Barrier(ctx); err != nil {
			return err
		}
	}
}

// replayFiles converts changes from data files to events, up to the budget. After the last one, the
// subscription continues in the log.
func (s *Subscription) replayFiles(ctx context.Context) error {
	if s.readyDue {
		s.batch().addPosition(Ready, s.replayCursor())
		s.readyDue = false
		return nil
	}
	if err := s.replay.Fill(ctx); problem.Is(err, problem.Trimmed) {
		s.startOverBecause(historyRemoved)
		return nil
	} else if err != nil || s.isOutdated() {
		return err
	}
	err := s.emitReplayed()
	if s.request.Coalesce {
		s.coalesce()
	}
	if err == nil && s.replay.Done() {
		s.from, s.inFiles = s.replay.Until(), false
		s.batch().addPosition(Progress, s.query.tagged(s.from))
	}
	return err
}

func (s *Subscription) emitReplayed() error {
	for b := s.batch(); b.size() < s.budget(); {
		c, before := s.replay.Next(), len(b.events)
		if c == nil {
			break
		}
		if err := s.emitDecoded(c, noCursor); err != nil {
			return err
		}
		if len(b.events) > before {
			b.events[before].Cursor = s.replayCursor()
		}
	}
	return nil
}

// followTrim handles the removal of the changes after s.from from the log. A replay that has not
// reached the feed yet returns to the data files. Any other subscription starts over.
func (s *Subscription) followTrim() {
	s.closeChanges()
	if s.replay != nil && s.replay.Extend() == nil && !s.from.Covers(s.replay.Until()) {
		s.inFiles = true
		return
	}
	s.closeReplay()
	s.startOverLater()
}

func (s *Subscription) closeReplay() { s.replay, s.inFiles = nil, false }
