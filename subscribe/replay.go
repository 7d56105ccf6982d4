package subscribe

import (
	"context"
	"fmt"
	"math"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/archive"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/subscribe/compiled"
	"kalamlog.dev/kalam/subscribe/event"
	"kalamlog.dev/kalam/subscribe/tag"
)

// maxSearch is the number of changes before the start of the log among which a position from the log
// is searched. It limits both the work and the probability that a tag matches by chance.
const maxSearch = 1_000_000

// Tagged returns p, up to which s has read the changes, with the tag for its subscriber.
func (s *rowSource) Tagged(p log.Position) log.Position {
	if r := s.replay; r != nil && (s.inFiles || s.bookmarksInLog) {
		return p.WithTag(tag.Bookmarked(s.query.Tag, r.Bookmark()))
	}
	return s.query.Tagged(p)
}

// replayCursor returns the cursor after the last change from data files. It lies within the first log
// entry that s.from does not cover, and therefore between the cursors from the log on either side.
func (s *rowSource) replayCursor() log.Position {
	group := s.log.TableGroup(s.query.Table.ID)
	part := s.from.Part(group)
	if part.Seen == 0 {
		part.Index++
	}
	part.Group, part.Seen = group, uint32(min(s.replay.Bookmark().Count+1, math.MaxUint32))
	return s.Tagged(log.PositionOf(part))
}

// openReplay opens a replay if the request begins at the earliest change, at an offset that has left the
// log, or at a position of a replay.
func (s *rowSource) openReplay(ctx context.Context) error {
	q := s.request
	resumes := s.from.Tag() > tag.Void && !slices.Contains(s.query.Tags(), s.from.Tag()) && s.log.Lost(s.from) == nil
	if s.log.Archive == nil || s.query.Table.ID < catalog.FirstUserTable || !resumes && !q.isFromEarliest() && !q.isFromFiles() {
		return nil
	}
	view, err := s.options.Materializer.View()
	if err != nil {
		return fmt.Errorf("open view: %w", err)
	}
	s.bookmarksInLog = view.FeatureVersion() >= feature.Lake
	view.Close()
	if resumes {
		return s.resumeReplay(ctx)
	}
	if s.replay, err = s.log.Archive.Replay(ctx, s.query.Table.ID); err != nil {
		return err
	}
	if q.isFromFiles() && !s.replay.StartAt(*q.offset) {
		return problem.New(problem.Trimmed, "offset %d has left the history of %s", *q.offset, s.guard.TableName()).
			WithHint("from=earliest starts at the oldest change that is kept")
	}
	if s.from, s.inFiles = s.replay.Until(), !s.replay.Done(); s.inFiles {
		s.from = log.Position{}
	}
	q.From = new(s.from)
	return nil
}

// resumeReplay opens a replay at s.from, unless that is not a valid position of one.
func (s *rowSource) resumeReplay(ctx context.Context) error {
	found, err := s.seekReplay(ctx, false)
	if err == nil && !found && (s.inFiles || s.from.Part(s.log.TableGroup(s.query.Table.ID)).Seen > 0) {
		// The cursor may be from a node that has trimmed more than this one.
		if _, err = s.log.Barrier(ctx); err == nil {
			found, err = s.seekReplay(ctx, true)
		}
	}
	switch {
	case err != nil && !problem.Is(err, problem.Trimmed):
		return err
	case !found && s.inFiles:
		s.Restart(s.query, historyRemoved)
	case !found:
		s.closeReplay()
	}
	return nil
}

// seekReplay moves a new replay to s.from, and reports whether its bookmark there matches the tag.
// A position that was sent from the log has no count, so only a search can find it in the files.
func (s *rowSource) seekReplay(ctx context.Context, search bool) (found bool, err error) {
	if s.replay, err = s.log.Archive.Replay(ctx, s.query.Table.ID); err != nil {
		return false, err
	}
	matches := func(b archive.Bookmark) bool { return tag.Bookmarked(s.query.Tag, b) == s.from.Tag() }
	ends, err := s.log.TableEnds(s.query.Table, s.from)
	s.inFiles = !s.from.Covers(s.replay.Until()) && (err != nil || !matches(archive.BookmarkAt(ends)))
	if !s.inFiles {
		for id, end := range ends {
			s.replay.SkipTo(log.PartitionID(id), end)
		}
		return err == nil && matches(s.replay.Bookmark()), err
	}
	count := uint64(max(s.from.Part(s.log.TableGroup(s.query.Table.ID)).Seen, 1) - 1)
	if found, err = s.replay.Seek(ctx, count, count, matches); found || err != nil || !search {
		return found, err
	}
	end := s.replay.EndCount()
	return s.replay.Seek(ctx, end-min(end, maxSearch), end, matches)
}

// replayFiles converts changes from data files to events, up to the budget. After the last one, the
// subscription continues in the log.
func (s *rowSource) replayFiles(ctx context.Context) error {
	if s.readyDue {
		s.out.Batch().AddPosition(event.Ready, s.replayCursor())
		s.readyDue = false
		return nil
	}
	if err := s.replay.Fill(ctx); problem.Is(err, problem.Trimmed) {
		s.Restart(s.query, historyRemoved)
		return nil
	} else if err != nil || s.guard.IsOutdated() {
		return err
	}
	err := s.emitReplayed(ctx)
	if s.request.Coalesce {
		s.out.Coalesce()
	}
	if err == nil && s.replay.Done() {
		s.from, s.inFiles = s.replay.Until(), false
		if s.isWhole(s.from) {
			s.out.Batch().AddPosition(event.Progress, s.Tagged(s.from))
		}
	} else if err == nil && !s.out.HasEvents() {
		s.out.Batch().AddPosition(event.Progress, s.replayCursor())
	}
	return err
}

func (s *rowSource) emitReplayed(ctx context.Context) error {
	for b := s.out.Batch(); b.Size() < s.out.Budget(); {
		c := s.replay.Next()
		if c == nil {
			break
		}
		if err := s.hideUnknown(ctx, c); err != nil {
			return err
		}
		if err := s.emitDecoded(c, s.replayCursor); err != nil {
			return err
		}
	}
	return nil
}

// hideUnknown removes the rows of c in which the policies would read an unknown value. The query detects
// these only in the log, because a data file may have a later schema version than its rows had.
func (s *rowSource) hideUnknown(ctx context.Context, c *row.Change) (err error) {
	if err := s.followSchemaOf(c); err != nil || len(s.query.Converted) == 0 {
		return err
	}
	if s.unknown.query != s.query {
		if s.unknown.filter, err = s.log.Archive.NewUnknownFilter(s.query.Table, s.query.Converted); err != nil {
			return err
		}
		s.unknown.query = s.query
	}
	return s.unknown.filter.Apply(ctx, c)
}

// unknownRows caches the filter of hideUnknown for a query.
type unknownRows struct {
	query  *compiled.Query
	filter *archive.UnknownFilter
}

// followTrim handles the removal of the changes after s.from from the log. A replay that has not
// reached the feed yet returns to the data files. Any other subscription starts over.
func (s *rowSource) followTrim() {
	s.closeChanges()
	if s.replay != nil && s.replay.Extend() == nil && !s.from.Covers(s.replay.Until()) {
		s.inFiles = true
		return
	}
	s.closeReplay()
	s.resetReason = fmt.Sprintf("the changes after %s are no longer kept", s.from.WithTag(0))
}

func (s *rowSource) closeReplay() { s.replay, s.inFiles, s.unknown = nil, false, unknownRows{} }
