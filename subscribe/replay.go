package subscribe

import (
	"context"
	"fmt"
	"math"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/catalog"
)

// maxSearch is the number of changes before the start of the log among which a position from the log
// is searched. It limits both the work and the probability that a tag matches by chance.
const maxSearch = 1_000_000

// bookmarked returns the tag of a replay's position, which covers the query and the bookmark.
func bookmarked(query log.Tag, b archive.Bookmark) log.Tag { return tagOf(b.Checksum ^ uint64(query)) }

// tagged returns p, up to which s has read the changes, with the tag for its subscriber.
func (s *Subscription) tagged(p log.Position) log.Position {
	if r := s.replay; r != nil && (s.inFiles || s.bookmarksInLog) {
		return p.WithTag(bookmarked(s.query.tag, r.Bookmark()))
	}
	return s.query.tagged(p)
}

// replayCursor returns the cursor after the last change from data files. It lies within the first log
// entry that s.from does not cover, and therefore between the cursors from the log on either side.
func (s *Subscription) replayCursor() log.Position {
	group := s.registry.options.Log.GroupOf(log.Partition{Table: s.table})
	part := s.from.Part(group)
	if part.Seen == 0 {
		part.Index++
	}
	part.Group, part.Seen = group, uint32(min(s.replay.Bookmark().Count+1, math.MaxUint32))
	return s.tagged(log.PositionOf(part))
}

// openReplay opens a replay if the request begins at the earliest change, at an offset that has left the
// log, or at a position of a replay.
func (s *Subscription) openReplay(ctx context.Context) error {
	o, q, tag := &s.registry.options, &s.request, s.from.Tag()
	resumes := tag > voidTag && tag != s.query.tag && o.Log.Lost(s.from) == nil
	if o.Archive == nil || s.table < catalog.FirstUserTable || !resumes && !q.isFromEarliest() && !q.isFromFiles() {
		return nil
	}
	view, err := o.Materializer.View()
	if err != nil {
		return fmt.Errorf("open view: %w", err)
	}
	s.bookmarksInLog = view.FeatureVersion() >= feature.Lake
	view.Close()
	if resumes {
		return s.resumeReplay(ctx)
	}
	if s.replay, err = o.Archive.Replay(ctx, s.table); err != nil {
		return err
	}
	if q.isFromFiles() && !s.replay.StartAt(*q.offset) {
		return problem.New(problem.Trimmed, "offset %d has left the history of %s", *q.offset, s.tableName).
			WithHint("from=earliest starts at the oldest change that is kept")
	}
	if s.from, s.inFiles = s.replay.Until(), !s.replay.Done(); s.inFiles {
		s.from = log.Position{}
	}
	q.From = new(s.from)
	return nil
}

// resumeReplay opens a replay at s.from, unless that is not a valid position of one.
func (s *Subscription) resumeReplay(ctx context.Context) error {
	l := s.registry.options.Log
	found, err := s.seekReplay(ctx, false)
	if err == nil && !found && (s.inFiles || s.from.Part(l.GroupOf(log.Partition{Table: s.table})).Seen > 0) {
		// The cursor may be from a node that has trimmed more than this one.
		if _, err = l.Barrier(ctx); err == nil {
			found, err = s.seekReplay(ctx, true)
		}
	}
	switch {
	case err != nil && !problem.Is(err, problem.Trimmed):
		return err
	case !found && s.inFiles:
		s.startOverBecause(historyRemoved)
	case !found:
		s.closeReplay()
	}
	return nil
}

// seekReplay moves a new replay to s.from, and reports whether its bookmark there matches the tag.
// A position that was sent from the log has no count, so only a search can find it in the files.
func (s *Subscription) seekReplay(ctx context.Context, search bool) (found bool, err error) {
	o := &s.registry.options
	if s.replay, err = o.Archive.Replay(ctx, s.table); err != nil {
		return false, err
	}
	matches := func(b archive.Bookmark) bool { return bookmarked(s.query.tag, b) == s.from.Tag() }
	ends, err := s.registry.endsAt(s.query.table, s.from)
	s.inFiles = !s.from.Covers(s.replay.Until()) && (err != nil || !matches(archive.BookmarkAt(ends)))
	if !s.inFiles {
		for id, end := range ends {
			s.replay.SkipTo(log.PartitionID(id), end)
		}
		return err == nil && matches(s.replay.Bookmark()), err
	}
	count := uint64(max(s.from.Part(o.Log.GroupOf(log.Partition{Table: s.table})).Seen, 1) - 1)
	if found, err = s.replay.Seek(ctx, count, count, matches); found || err != nil || !search {
		return found, err
	}
	end := s.replay.EndCount()
	return s.replay.Seek(ctx, end-min(end, maxSearch), end, matches)
}

// cannotReplay reports whether s starts at the earliest change, but cannot read the changes that have
// left the log.
func (s *Subscription) cannotReplay() bool {
	return s.request.isFromEarliest() && !s.request.From.IsZero() && (s.result != nil || s.table < catalog.FirstUserTable)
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
		s.batch().addPosition(Progress, s.tagged(s.from))
	} else if err == nil && !s.hasEvents() {
		s.batch().addPosition(Progress, s.replayCursor())
	}
	return err
}

func (s *Subscription) emitReplayed() error {
	for b := s.batch(); b.size() < s.budget(); {
		c := s.replay.Next()
		if c == nil {
			break
		}
		if err := s.emitDecoded(c, s.replayCursor); err != nil {
			return err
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
