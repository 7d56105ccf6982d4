package subscribe

import (
	"context"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/row"
)

// startSkim leaves a long backlog to a pass over the log that others share, and reports whether it has. It
// must be called while no change is pending.
func (s *rowSource) startSkim() bool {
	if s.skims && s.replay == nil && len(s.query.Limits) > 0 && !s.changes.IsInFiles() {
		s.skim = s.watches.Skim(s.options.Materializer, s.query.Candidates(), s.changes.Position())
	}
	s.skims = s.skim != nil
	return s.skims
}

// emitSkimmed converts the changes of the Skim to events, up to the budget. After the last one, s.changes
// continues where the pass has ended.
func (s *rowSource) emitSkimmed(ctx context.Context) error {
	k := s.skim
	if err := k.Wait(ctx); err != nil || s.guard.IsOutdated() {
		return err
	}
	for ; len(k.Changes) > 0 && s.out.Batch().Size() < s.out.Budget(); k.Changes = k.Changes[1:] {
		found := &k.Changes[0]
		c, err := row.DecodeChange(found.Record)
		if err != nil {
			return fmt.Errorf("decode change %d of %s: %w", found.Offset, s.guard.TableName(), err)
		}
		if err := s.emitDecoded(&c, func() log.Position { return s.Tagged(found.Cursor) }); err != nil {
			return err
		}
	}
	if s.request.Coalesce {
		s.out.Coalesce()
	}
	if len(k.Changes) > 0 {
		return nil
	}
	s.closeLog()
	s.from = s.from.Max(k.Reached)
	err := s.openLog()
	if s.skims = !k.Dense; problem.Is(err, problem.Trimmed) {
		s.followTrim()
		return nil
	}
	return err
}
