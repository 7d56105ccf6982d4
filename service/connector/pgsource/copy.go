package pgsource

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"kalamlog.dev/kalam/query/connectordef"
	"kalamlog.dev/kalam/query/feed"
	"kalamlog.dev/kalam/service/connector"
)

// snapshot is an open transaction of the source that has exactly the commits before a position.
type snapshot struct {
	*source
	position pglogrepl.LSN
	tables   tables
}

// synchronize brings all tables to a new snapshot in one transaction. It copies the new and the stale ones,
// and applies the changes of the others.
func (f *follower) synchronize(ctx context.Context) error {
	f.Enter(connectordef.Copying)
	f.reportf("waiting for the open transactions of the source")
	s, err := f.openSnapshot(ctx)
	if err != nil {
		return err
	}
	defer s.close(ctx)
	if err := f.regroup(ctx, s.tables); err != nil {
		return err
	}
	f.findStale(s.tables)
	if err := s.hold(ctx, f.stale); err != nil {
		return err
	}
	x, err := f.Engine.BeginFeed(ctx)
	if err != nil {
		return err
	}
	defer x.Close(ctx)
	if len(f.stale) < len(f.tables) {
		if err := f.catchUp(ctx, x, s); err != nil {
			return err
		}
	}
	rows, err := f.copyTables(ctx, x, s)
	if err != nil {
		return err
	}
	defer f.reportProgress(ctx, x, rows)()
	f.last = commit{LSN: s.position}
	if err := f.commitAt(ctx, x, s.position); err != nil {
		return err
	}
	f.Count(rows)
	clear(f.stale)
	return nil
}

func (f *follower) reportf(format string, args ...any) {
	f.Report(func(s *connectordef.Status) { s.Detail = fmt.Sprintf(format, args...) })
}

// openSnapshot first creates the subscription's slot if no changes are needed from an earlier one.
func (f *follower) openSnapshot(ctx context.Context) (_ *snapshot, err error) {
	s := new(snapshot)
	if s.source, err = f.connect(ctx, true); err != nil {
		return nil, err
	}
	if f.position.Load() != 0 {
		err = f.checkSlot(ctx)
	} else if err = f.source.dropSlot(ctx, f.Slot); err == nil {
		_, err = s.createSlot(ctx, f.Slot, pglogrepl.CreateReplicationSlotOptions{SnapshotAction: "NOEXPORT_SNAPSHOT"})
	}
	if err == nil {
		s.position, err = s.beginSnapshot(ctx)
	}
	if err == nil {
		s.tables, err = s.survey(ctx, f.tables)
	}
	if err != nil {
		s.close(ctx)
		return nil, err
	}
	_ = s.tables.omitUnreadable(f.tables) // the monitor reports it
	return s, nil
}

// findStale adds the tables that need a copy to get the rows of next, and reports whether there are any.
func (f *follower) findStale(next tables) (found bool) {
	maps.DeleteFunc(f.stale, func(oid uint32, _ string) bool { return next[oid] == nil })
	for oid, t := range next {
		if why := f.tables[oid].whyCopy(t); why != "" && f.stale[oid] == "" {
			f.stale[oid], found = why, true
		}
	}
	return found
}

// hold locks the tables that will be copied. It fails if one was truncated or rewritten since the snapshot,
// in which it would seem empty.
func (s *snapshot) hold(ctx context.Context, copied map[uint32]string) error {
	var leaves []string
	for oid := range copied {
		t := s.tables[oid]
		if err := s.lock(ctx, t); hasState(err, insufficientPrivilege) {
			return connector.WithHint(fmt.Errorf("table %s: %w", t, err), readHint)
		} else if err != nil {
			return fmt.Errorf("table %s: %w", t, err)
		}
		for leaf := range t.Files {
			leaves = append(leaves, strconv.FormatUint(uint64(leaf), 10))
		}
	}
	changed, err := s.query(ctx, "SELECT relname FROM pg_class WHERE oid = ANY('{%s}') AND relfilenode IS DISTINCT FROM pg_relation_filenode(oid) AND relfilenode <> 0",
		strings.Join(leaves, ","))
	if len(changed) > 0 {
		return fmt.Errorf("table %s was rewritten at the start of the copy", changed[0][0])
	}
	return err
}

// lock keeps the definition of a table from changing. It fails if its names have been given to other columns
// since the snapshot, because a query resolves them by the present catalog.
func (s *snapshot) lock(ctx context.Context, t *table) error {
	results, moved := s.conn.Exec(ctx, t.selection()+" LIMIT 0"), false
	if results.NextResult() {
		moved = slices.ContainsFunc(results.ResultReader().FieldDescriptions(), func(f pgconn.FieldDescription) bool {
			return f.TableOID != t.OID || int(f.TableAttributeNumber) != t.columnNamed(f.Name).Number
		})
	}
	if err := results.Close(); err != nil || !moved {
		return err
	}
	return errors.New("its names were changed at the start of the copy")
}

// catchUp adds the changes before the snapshot to x, except for those of the stale tables.
func (f *follower) catchUp(ctx context.Context, x *feed.Transaction, s *snapshot) error {
	f.reportf("applying the changes of the other tables")
	a, err := f.newApplier(ctx, func(context.Context) (tables, error) { return s.tables, nil })
	if err != nil {
		return err
	}
	defer a.close(ctx)
	for a.x, a.until = x, s.position; a.reached < a.until || a.inTransaction; {
		if err := a.step(ctx); err != nil {
			return err
		}
	}
	if f.findStale(s.tables) {
		return errCopy
	}
	return a.evaluate(ctx)
}
