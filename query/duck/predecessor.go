package duck

import (
	"cmp"
	"context"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call/restart"
)

// This file continues the history of a table in its predecessors; see catalog.Predecessor.

// earlier returns the same read of the predecessor, or nil if none is kept.
func (p *past) earlier() *past {
	t := p.view.Catalog().Earlier(p.Table)
	if t == nil {
		return nil
	}
	return p.of(t, "_")
}

// of returns the same read of another table. suffix makes the name of its temporary table unique.
func (p *past) of(t *catalog.Table, suffix string) *past {
	e := &past{Past: &Past{Table: t, Moment: p.Moment, Changes: p.Changes, Known: p.Known}, name: p.name + suffix, step: &step{Mirrors: p.Mirrors, conn: p.conn, view: p.view}}
	e.next.table = t
	return e
}

// lostPredecessor returns the end of a history that is no longer kept, and whether the moment precedes it.
func (p *past) lostPredecessor() (until int64, precedes bool) {
	last := p.Table.Predecessor()
	if last.Index != 0 {
		group := p.view.Catalog().GroupOf(log.Partition{Table: p.Table.ID})
		return last.Until, p.ByTime && p.Time < last.Until || !p.ByTime && p.Position.Part(group).Index <= last.Index
	}
	if last.Copied == nil || p.view.Catalog().DroppedTable(last.Table) != nil {
		return 0, false
	}
	for id, end := range p.ends {
		precedes = precedes || end < last.Copied[id]
	}
	return last.Until, precedes || p.ByTime && p.Time < last.Until
}

// hasChanged reports whether the table was written between its copy and the moment. If not, its
// predecessor has the rows of the moment.
func (p *past) hasChanged(ctx context.Context) (bool, error) {
	if offsets(p.next.manifest.Removed).count() > 0 {
		return true, nil
	}
	n, err := p.conn.Text(ctx, "SELECT count(*)::TEXT FROM (SELECT 1 FROM ("+p.changes(SystemColumns())+") c"+p.uncopied()+" LIMIT 1)")
	return n != "0", err
}

// allChanges is like ownChanges, but has the changes of the predecessors in place of the copied rows.
func (p *past) allChanges(ctx context.Context, s *Snapshot) (string, error) {
	sql, err := p.ownChanges(ctx, s)
	if err != nil {
		return sql, err
	}
	earlier := p.earlier()
	if earlier == nil {
		return sql, nil
	}
	before, err := earlier.allChanges(ctx, s)
	if err == nil && p.Table.Predecessor().Loaded {
		before, err = p.renumbered(ctx, s, before)
	}
	return before + " UNION ALL SELECT * FROM (" + sql + ") c" + p.uncopied(), err
}

// renumbered gives each insertion that a query selects from the predecessor the partition and offset of
// its copy. They are matched by the key of the copy, whose columns a later successor may have dropped.
func (p *past) renumbered(ctx context.Context, s *Snapshot, insertions string) (string, error) {
	if n, err := p.conn.Text(ctx, "SELECT count(*)::TEXT FROM (SELECT 1 FROM ("+insertions+") LIMIT 1)"); err != nil || n == "0" {
		return insertions, err
	}
	t := p.view.Catalog().StoredTable(p.Table.ID)
	if t == nil {
		return "", restart.ErrCatalogChanged
	}
	loaded, copied := p.of(p.view.Catalog().Earlier(t), "loaded"), p.of(t, "copied")
	copied.ends = map[log.PartitionID]log.Offset{}
	for id, end := range t.Predecessor().Copied {
		copied.ends[log.PartitionID(id)] = end
	}
	copied.until = copied.untilPosition()
	if err := cmp.Or(loaded.endAtPresent(), loaded.load(ctx, s), copied.load(ctx, s)); err != nil {
		return "", err
	}
	var key []string
	for _, i := range t.Schema().Key {
		key = append(key, t.Schema().Columns[i].Name)
	}
	return "SELECT i.* REPLACE (c._partition AS _partition, c._offset AS _offset) FROM (" + loaded.changes(FullColumns(t)) +
		") l JOIN (" + copied.changes(FullColumns(t)) + ") c USING (" + sqlquote.Idents(key) + ") JOIN (" + insertions +
		") i ON i._partition = l._partition AND i._offset = l._offset", nil
}

// uncopied returns the SQL clause that omits the insertions of the copy from the changes c.
func (p *past) uncopied() string {
	ends := make([]string, p.Table.Partitions)
	for i, end := range p.Table.Predecessor().Copied {
		ends[i] = strconv.FormatUint(uint64(end), 10)
	}
	return " WHERE c._offset >= [" + strings.Join(ends, ", ") + "][_partition + 1]"
}
