package read

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/access"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/result"
)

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
