package subscribe

import (
	"context"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// currentTable returns s.table, for goroutines other than that of Next.
func (s *Subscription) currentTable() log.TableID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.table
}

// isReplaced reports whether the table name in the query of s now refers to a table other than
// current. While no table has that name, s continues to follow its renamed table.
func (s *Subscription) isReplaced(c *catalog.Catalog, current log.TableID) bool {
	if t := c.TableByID(current); t != nil && t.Name == s.first.Name && t.Namespace == s.first.Namespace {
		return false
	}
	_, err := c.Table(s.first.Namespace, s.first.Name)
	return err == nil
}

// followName moves s to the table that has taken the name of its table. The subscriber receives the
// new columns, a reset and the current rows.
func (s *Subscription) followName(ctx context.Context, c *catalog.Catalog) error {
	caller := s.caller.Caller()
	t, err := liveTable(c, caller, s.first.Namespace, s.first.Name)
	if err != nil {
		return err
	}
	now, err := s.registry.evaluateVisibility(ctx, caller, t, &s.request, s.statement, nil, s.alarm)
	if err != nil {
		s.stale.Store(true)
		return err
	}
	s.visibility.Swap(now).close()
	query, err := s.compile(t)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.table = t.ID
	s.mu.Unlock()
	s.restart(query, otherTable)
	// The catalog and the caller may have changed while they were compared with the former table.
	s.followCatalog(s.registry.options.Materializer.Catalog())
	(*follower)(s).CallerChanged(s.caller.Ended())
	return nil
}
