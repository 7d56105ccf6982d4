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
