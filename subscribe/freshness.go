package subscribe

import (
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/read/freshness"
)

// followMarks updates the warnings about the tables of s that do not follow their source. It ends s if it
// reads an abandoned table through a view.
func (s *Subscription) followMarks() {
	if s.isRemote() { // its host sends the warnings
		return
	}
	changed, err := s.updateWarnings()
	if err != nil {
		s.life.Dismiss(problem.As(err))
	} else if changed {
		s.life.Interrupt()
	}
}

func (s *Subscription) updateWarnings() (changed bool, err error) {
	s.warningsMu.Lock()
	defer s.warningsMu.Unlock()
	var report freshness.Report
	if c := s.registry.options.Materializer.Catalog(); freshness.AnyMarked(c) {
		report = freshness.Inspect(c, s.registry.visibility.Policies, s.producer().Caller().Caller(), s.producer().Relations(c)...)
	}
	if err := report.Err(); err != nil {
		return false, err
	}
	return s.out.SetWarnings(report.Warnings()), nil
}
