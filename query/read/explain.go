package read

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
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
	if seesAll && st.Isolation == nil {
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
	for _, t := range tables {
		if t.ID < catalog.FirstUserTable {
			continue
		}
		files, err := manifest.Files(v, t.ID)
		if err != nil {
			return err
		}
		flushed := int64(0)
		for i := range files {
			flushed += files[i].Rows
		}
		x.Add("table", "%s, %d rows in %d data files", t.QualifiedName(), flushed, len(files))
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

// duckOperator is an operator of a plan as DuckDB describes it. Rows is nil if it was not run.
type duckOperator struct {
	Name        string         `json:"name"`
	Seconds     float64        `json:"timing"`
	Rows        *float64       `json:"intermediate_rows"`
	RowsScanned float64        `json:"rows_scanned"`
	Extra       map[string]any `json:"extra_info"`
	Children    []duckOperator `json:"children"`
}

// duckProfile is the result of DuckDB's EXPLAIN ANALYZE.
type duckProfile struct {
	Operators []duckOperator `json:"operator"`
	Query     struct {
		Seconds float64 `json:"total_time"`
	} `json:"query"`
}

// plan returns the operators of the query, without those that DuckDB adds around it for EXPLAIN.
func (p *duckProfile) plan() []duckOperator {
	roots := p.Operators
	for len(roots) == 1 && slices.Contains([]string{"RESULT_COLLECTOR", "EXECUTE", "EXPLAIN_ANALYZE"}, roots[0].Name) {
		roots = roots[0].Children
	}
	return roots
}

// explainDuck adds DuckDB's plan of a query. With analyze it runs the query and adds times and
// rows. It only shows the details that shownInfo lists, because others contain the full paths of
// files.
//
// The plan is not shown to a caller from whom policies, user tables or views hide rows. DuckDB makes it
// from statistics of all rows: it leaves out a condition that every row fulfils, and reads nothing if
// none can.
func (e *Engine) explainDuck(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, analyze bool, x *Explanation) error {
	before := *x
	return p.withParameters(st, func(p *Plan, st call.Statement) error {
		*x = before
		return e.explainOnce(ctx, st, p, changes, analyze, x)
	})
}

func (e *Engine) explainOnce(ctx context.Context, st call.Statement, p *Plan, changes *access.Pending, analyze bool, x *Explanation) error {
	word := "EXPLAIN (FORMAT JSON) "
	if analyze {
		word = "EXPLAIN (ANALYZE, FORMAT JSON) "
	}
	snap, err := e.open(ctx, st.Call, p, changes)
	if err != nil {
		return err
	}
	defer snap.Close()
	p, tables, err := p.over(ctx, st.Call, snap, changes)
	if err != nil {
		return err
	}
	partial := slices.ContainsFunc(p.Tables, func(t *catalog.Table) bool { return snap.hidesStoredRows(st.Call, t) }) ||
		len(snap.policies) > 0 || !readsDirectly(snap.catalog, st.Caller, p.readings)
	if !partial {
		x.files(tables)
	}
	q, text := *p, ""
	q.edits = append([]edit{{with: word}}, p.edits...)
	q.sql = word + p.sql
	last := result.Rows(func(values []datum.Value) error {
		text = values[len(values)-1].Str()
		return nil
	})
	if err := q.stream(ctx, st, snap.Snapshot, last); err != nil {
		return err
	}
	var roots []duckOperator
	if analyze {
		var profile duckProfile
		if err := json.Unmarshal([]byte(text), &profile); err != nil {
			return fmt.Errorf("read DuckDB's profile: %w", err)
		}
		x.Add("time", "%s", seconds(profile.Query.Seconds))
		roots = profile.plan()
	} else if err := json.Unmarshal([]byte(text), &roots); err != nil {
		return fmt.Errorf("read DuckDB's plan: %w", err)
	}
	if partial {
		x.Add("plan", "shown to those who see all rows of the tables")
		return nil
	}
	var lines []string
	for _, o := range roots {
		lines = o.describe(lines, 0, p)
	}
	x.Add("plan", "%s", strings.Join(lines, "\n"))
	return nil
}

// files adds how many data files and row groups of each table are read.
func (x *Explanation) files(tables []scanned) {
	for _, t := range tables {
		if t.AllFiles > 0 {
			x.Add("files", "%s: %d of %d data files, %d of %d row groups", t.table.QualifiedName(), t.Files, t.AllFiles, t.Groups, t.AllGroups)
		}
	}
}

func seconds(s float64) time.Duration {
	return time.Duration(s * float64(time.Second)).Round(time.Microsecond)
}

// shownInfo returns the members of extra_info that users may see, in the order in which they are
// shown.
func shownInfo() []string {
	return []string{"Join Type", "Conditions", "Groups", "Aggregates", "Top", "Order By", "Projections", "Filters", "Total Files Read"}
}

var mirrorTail = regexp.MustCompile(`tail_(\d+)_\d+$`)

func (o *duckOperator) describe(lines []string, depth int, p *Plan) []string {
	var parts []string
	if m := mirrorTail.FindStringSubmatch(fmt.Sprint(o.Extra["Table"])); m != nil {
		for _, t := range p.Tables {
			if fmt.Sprint(t.ID) == m[1] {
				parts = append(parts, "tail of "+t.QualifiedName())
			}
		}
	}
	name := o.Name
	if strings.EqualFold(strings.TrimSpace(name), duck.BatchesFunction) {
		name = "BATCHES"
		if len(p.Tables) == 1 {
			parts = append(parts, "tail of "+p.Tables[0].QualifiedName())
		}
	}
	for _, name := range shownInfo() {
		switch v := o.Extra[name].(type) {
		case string:
			if v != "" {
				parts = append(parts, strings.ToLower(name)+" "+v)
			}
		case []any:
			parts = append(parts, strings.ToLower(name)+" "+strings.Trim(fmt.Sprint(v), "[]"))
		}
	}
	if o.Rows != nil {
		rows := wholeNumber(*o.Rows) + " rows"
		if o.RowsScanned > 0 {
			rows += " of " + wholeNumber(o.RowsScanned) + " scanned"
		}
		parts = append(parts, rows, seconds(o.Seconds).String())
	}
	lines = append(lines, operatorLine(depth, name, slices.Clip(parts)))
	for i := range o.Children {
		lines = o.Children[i].describe(lines, depth+1, p)
	}
	return lines
}
