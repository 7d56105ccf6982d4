package describe

import (
	"context"
	"fmt"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/groupcall"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
)

// partitionStats is what SHOW STATS tells of a partition, or of all together.
type partitionStats struct {
	rows            int64
	start, end      log.Offset
	flushed         log.Offset
	logBytes        int64 // on this node
	files, fileSize int64 // of data files that hold changes of it
}

// showStats answers SHOW STATS FOR TABLE with a row for each partition and one for the table, whose
// partition is NULL. A data file may hold changes of several partitions: it counts for each of
// them, and once for the table. Rows are counted first, so the log may be a little ahead of them.
func (e *Engine) showStats(ctx context.Context, st call.Statement, name parse.TableName, changes *access.Pending) (result.Table, error) {
	none := result.Table{}
	t, err := st.Table(st.Catalog(e.Materializer), name, identity.Select)
	if err != nil {
		return none, err
	}
	if !authorize.For(st.Catalog(e.Materializer), st.Caller).ShowsAllRows(t) {
		return none, problem.New(problem.Forbidden, "%s holds the rows of other users too: its statistics are for administrators", t.QualifiedName())
	}
	counts, err := e.countRows(ctx, st, t, changes)
	if err != nil {
		return none, err
	}
	view, err := e.Materializer.View()
	if err != nil {
		return none, fmt.Errorf("read statistics of %s: %w", t.QualifiedName(), err)
	}
	defer view.Close()
	parts, all, err := e.statsOf(view, t)
	if err != nil {
		return none, fmt.Errorf("read statistics of %s: %w", t.QualifiedName(), err)
	}
	var rows [][]datum.Value
	for p := range parts {
		one := &parts[p]
		one.rows = counts[log.PartitionID(p)]
		all.rows += one.rows
		rows = append(rows, append([]datum.Value{integer(p)}, one.values()...))
	}
	total := append([]datum.Value{{}}, all.values()...)
	// offsets are a partition's
	total[2], total[3], total[4] = datum.Value{}, datum.Value{}, datum.Value{}
	columns := columnsOf(fields("partition", datum.Integer, "rows", datum.BigInt, "log_start", datum.BigInt, "log_end", datum.BigInt,
		"flushed", datum.BigInt, "log_bytes", datum.BigInt, "data_files", datum.BigInt, "data_bytes", datum.BigInt))
	return result.Table{Columns: columns, Rows: append(rows, total)}, nil
}

func (p *partitionStats) values() []datum.Value {
	return []datum.Value{
		bigint(p.rows), bigint(int64(p.start)), bigint(int64(p.end)), bigint(int64(p.flushed)), bigint(p.logBytes), bigint(p.files), bigint(p.fileSize),
	}
}

const callSize groupcall.Name[log.TableID, int64] = "size of a table"

// ServeSizes answers the calls of Size on the nodes that lack a group.
func (e *Engine) ServeSizes() {
	callSize.Handle(e.Log.Placement(), func(_ context.Context, _ log.GroupID, id log.TableID) (int64, error) {
		if t := e.Materializer.Catalog().TableByID(id); t != nil {
			return e.localSize(t)
		}
		return 0, nil
	})
}

// Size returns the bytes of a table's data files and of its log, on this node if it has them.
func (e *Engine) Size(t *catalog.Table) (int64, error) {
	bytes, err := e.localSize(t)
	groups, elsewhere := log.GroupsElsewhere(err)
	if !elsewhere {
		return bytes, err
	}
	if e.Log.Placement().Down()&groups != 0 {
		return 0, log.Unavailable(groups, nil)
	}
	ctx, cancel := context.WithTimeout(context.Background(), gatherTimeout)
	defer cancel()
	return callSize.Call(ctx, e.Log.Placement(), e.Log.GroupOf(log.Partition{Table: t.ID}), t.ID)
}

func (e *Engine) localSize(t *catalog.Table) (int64, error) {
	view, err := e.Materializer.View()
	if err != nil {
		return 0, err
	}
	defer view.Close()
	_, all, err := e.statsOf(view, t)
	return all.fileSize + all.logBytes, err
}

// statsOf gives all but the rows, for each partition and for the table.
func (e *Engine) statsOf(view *materializer.View, t *catalog.Table) (parts []partitionStats, all partitionStats, err error) {
	files, err := manifest.Files(view, t.ID)
	if err != nil {
		return nil, all, err
	}
	flushed, err := manifest.Ends(view, t)
	if err != nil {
		return nil, all, err
	}
	parts = make([]partitionStats, t.Partitions)
	for i := range parts {
		at, one := log.Partition{Table: t.ID, ID: log.PartitionID(i)}, &parts[i]
		if one.end, err = view.End(at); err != nil {
			return nil, all, err
		}
		start, err := view.Start(at)
		if err != nil {
			return nil, all, err
		}
		one.start, one.flushed = start.Offset, flushed[at.ID]
	}
	for _, at := range t.LogPartitions() {
		segments, err := e.Log.Segments(at)
		if err != nil {
			return nil, all, err
		}
		if at.ID >= log.FirstBatches {
			at = t.RowsOf(at)
		}
		for _, segment := range segments {
			parts[at.ID].logBytes += segment.Bytes
			all.logBytes += segment.Bytes
		}
	}
	for _, f := range files {
		all.files, all.fileSize = all.files+1, all.fileSize+f.Bytes
		for p := range f.Offsets {
			parts[p].files, parts[p].fileSize = parts[p].files+1, parts[p].fileSize+f.Bytes
		}
	}
	return parts, all, nil
}

// countRows returns how many rows each partition has. DuckDB counts them: it reads one column of
// the data files, where the state would go through every row.
func (e *Engine) countRows(ctx context.Context, st call.Statement, t *catalog.Table, changes *access.Pending) (map[log.PartitionID]int64, error) {
	text := "SELECT _partition, count(*) FROM " + sqlquote.Ident(t.Namespace) + "." + sqlquote.Ident(t.Name) + " GROUP BY _partition"
	plan, err := e.Reads.Plan(ctx, st.Call, st.Catalog(e.Materializer), parse.Select{Text: text})
	if err != nil {
		return nil, err
	}
	counts := map[log.PartitionID]int64{}
	err = e.Reads.Run(ctx, st, plan, changes, result.Rows(func(values []datum.Value) error {
		counts[log.PartitionID(values[0].Int())] = values[1].Int()
		return nil
	}))
	return counts, err
}
