package duck

import (
	"context"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/log"
)

// This file continues the history of a table in its predecessors; see catalog.Predecessor.

// earlier returns the same read of the predecessor, or nil if none is kept.
func (p *past) earlier() *past {
	t := p.view.Catalog().Earlier(p.Table)
	if t == nil {
		return nil
	}
	e := &past{Past: &Past{Table: t, Moment: p.Moment, Changes: p.Changes}, name: p.name + "_", step: &step{Mirrors: p.Mirrors, conn: p.conn, view: p.view}}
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
	if err != nil || p.Table.Predecessors == nil {
		return sql, err
	}
	sql = "SELECT * REPLACE (_offset + " + p.byPartition(p.Table.BaseOffset) + " AS _offset) FROM (" + sql + ") c"
	earlier := p.earlier()
	if earlier == nil {
		return sql, nil
	}
	before, err := earlier.allChanges(ctx, s)
	return before + " UNION ALL " + sql + p.uncopied(), err
}

// uncopied returns the SQL clause that omits the insertions of the copy from the changes c.
func (p *past) uncopied() string {
	return " WHERE c._offset >= " + p.byPartition(func(id log.PartitionID) int64 { return int64(p.Table.Predecessor().Copied[id]) })
}

// byPartition returns an SQL expression for the result of f in the partition of a row.
func (p *past) byPartition(f func(log.PartitionID) int64) string {
	values := make([]string, p.Table.Partitions)
	for i := range values {
		values[i] = strconv.FormatInt(f(log.PartitionID(i)), 10)
	}
	return "[" + strings.Join(values, ", ") + "][_partition + 1]"
}
