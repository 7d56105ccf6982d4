package materializer

import (
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/logstart"
)

// Start implements log.Fold.
func (m *groupState) Start(p log.Partition) (log.Start, error) {
	s, err := logstart.Read(m.backend, m.Catalog(), m.home(catalog.SystemLogStarts), p)
	return s.Start, err
}

// Start returns where p begins at the view's position.
func (v *View) Start(p log.Partition) (logstart.Record, error) {
	g := v.groupOf(p)
	return logstart.Read(g.snapshot, v.catalog, g.state.home(catalog.SystemLogStarts), p)
}

// beginLogs moves the logs of the tables that the batch creates to their FirstOffset.
func (s *step) beginLogs(out log.Appender) error {
	for _, r := range s.redefined {
		t := r.After
		if r.Before != nil || t == nil || t.FirstOffset == 0 || !s.m.holds(log.Partition{Table: t.ID}) {
			continue
		}
		for _, p := range t.LogPartitions() {
			if _, err := s.partOf(t, p); err != nil { // the state has its end only after the commit
				return err
			}
			out.DeletePrefix(p, log.Start{Offset: t.FirstOffset})
		}
	}
	return nil
}
