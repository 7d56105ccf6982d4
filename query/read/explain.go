package read

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/exec"
	"kalamlog.dev/kalam/query/result"
)

// Explanation is the result of EXPLAIN. Each row has a name and a value.
type Explanation struct{ rows [][]datum.Value }

// Add adds a row.
func (x *Explanation) Add(name, format string, args ...any) {
	x.rows = append(x.rows, []datum.Value{datum.TextOf(name), datum.TextOf(fmt.Sprintf(format, args...))})
}

// Table returns the rows as a result.
func (x *Explanation) Table() result.Table {
	text := datum.Text.String()
	return result.Table{Columns: []result.Column{{Name: "explain_key", Type: text}, {Name: "explain_value", Type: text}}, Rows: x.rows}
}

// Explain adds to x how a query finds its rows. With analyze it also runs the query, and adds the
// number of rows and the time.
func (e *Engine) Explain(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, analyze bool, x *Explanation) error {
	if err := e.CheckRights(st.Call, p); err != nil {
		return err
	}
	c := st.Catalog(e.Materializer)
	whole := p.wholeTables(c, st.Caller)
	seesAll := len(whole) == len(p.Tables) && readsDirectly(c, st.Caller, p.readings)
	err := e.explainShort(ctx, st, p, changes, analyze, seesAll, x)
	why, ok := errors.AsType[*exec.Fallback](err)
	if !ok {
		return st.Locate(err)
	}
	x.Add("path", "DuckDB over the tail and the data files")
	if p, err = e.asOfSnapshot(ctx, st.Call, p); err == nil {
		err = e.explainFiles(x, whole)
	}
	if err != nil {
		return err
	}
	if err := e.explainDuck(ctx, st, p, changes, analyze, x); err != nil || !seesAll {
		return err
	}
	x.Add("reason", "%s", cmp.Or(why.Detail, why.Reason))
	if why.Index != "" { // the current schema may be default, which is reserved in PostgreSQL's dialect
		x.Add("hint", "%s", strings.Replace(why.Index, " ON "+p.planner.namespace+".", " ON ", 1))
	}
	return nil
}

// explainShort is Explain for package exec. Unless the caller sees all rows, the result does not depend
// on how many there are.
func (e *Engine) explainShort(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, analyze, seesAll bool, x *Explanation) error {
	var r shortRead
	if err := e.prepareShort(ctx, st.Call, p, changes, &r); err != nil {
		return err
	}
	seesAll = seesAll && len(r.policies) == 0
	plan, err := r.program.Explain(ctx, r.env, seesAll)
	if err != nil {
		return err
	}
	if _, err := e.columnsOf(ctx, st, p, r.variant); err != nil {
		return fallback(err.Error())
	}
	start, rows := e.Clock.Now(), ""
	if analyze {
		if rows, err = e.analyzeShort(ctx, st, p, &r, seesAll); err != nil {
			return err
		}
	}
	switch {
	case !readsDirectly(st.Catalog(e.Materializer), st.Caller, p.readings):
		x.Add("path", "keys and indexes")
		x.Add("plan", "shown to those who see all rows of the tables")
	case len(plan.Paths) == 1:
		plan.Paths[0].Covering = plan.Covering
		x.Path(plan.Paths[0], plan.Sorted)
	default:
		x.Add("path", "keys and indexes")
		x.Add("plan", "%s", plan.Plan)
	}
	if analyze {
		x.Add("rows", "%s", rows)
		x.Add("time", "%s", e.Clock.Now().Sub(start))
	}
	return nil
}

// analyzeShort runs a query, and describes its number of rows.
func (e *Engine) analyzeShort(ctx context.Context, st call.Statement, p *Plan, r *shortRead, seesAll bool) (_ string, err error) {
	if seesAll && st.Snapshot == nil {
		r.Result, err = r.program.Attempt(ctx, r.env)
		return fmt.Sprintf("%d, of %d looked at", r.rows(), r.Read), err
	}
	n := 0
	err = e.Run(ctx, st, p, r.env.Changes, result.Rows(func([]datum.Value) error { n++; return nil }))
	return strconv.Itoa(n), err
}

// Path adds how the rows are found in the state. sorted says that they are sorted afterwards.
func (x *Explanation) Path(p *access.Path, sorted bool) {
	x.Add("path", "%s", p)
	x.Add("table", "%s", p.Table.QualifiedName())
	if p.Keys != nil {
		x.Add("keys", "%d", len(p.Keys))
	} else {
		x.Add("ranges", "%d in %d of %d partitions", len(p.Ranges), len(p.Partitions), p.Table.Partitions)
	}
	if p.Covering {
		x.Add("columns", "from the index alone")
	}
	if sorted {
		x.Add("order", "sorted afterwards")
	}
}

// explainFiles adds the number of data files and flushed rows of each table that is not a system
// table.
func (e *Engine) explainFiles(x *Explanation, tables []*catalog.Table) error {
	v, err := e.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	files := v.Catalog().TableByID(catalog.SystemDataFiles)
	rows, _ := files.Schema().Column("rows")
	for _, t := range tables {
		if t.ID < catalog.FirstUserTable {
			continue
		}
		of, err := row.EncodeKey(nil, []datum.Value{datum.IntOf(datum.BigInt, int64(t.ID))})
		if err != nil {
			return fmt.Errorf("explain: %w", err)
		}
		n, flushed := 0, int64(0)
		for row, err := range v.Scan(files, 0, storage.Range{Start: of, End: storage.After(of)}) {
			if err != nil {
				return err
			}
			n, flushed = n+1, flushed+row.Row.Column(rows).Int()
		}
		x.Add("table", "%s, %d rows in %d data files", t.QualifiedName(), flushed, n)
	}
	return nil
}

// operatorLine returns the line of a plan that describes one operator.
func operatorLine(depth int, name string, parts []string) string {
	line := strings.Repeat("  ", depth) + strings.ToLower(strings.ReplaceAll(name, "_", " "))
	if len(parts) > 0 {
		line += ": " + strings.Join(parts, "; ")
	}
	return line
}

func wholeNumber(n float64) string { return strconv.FormatFloat(n, 'f', 0, 64) }
