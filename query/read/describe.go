package read

import (
	"context"
	"regexp"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/read/access"
)

// numbered matches the names that DuckDB gives to the repeated columns of a subquery.
var numbered = regexp.MustCompile(`[_:]\d+$`)

// Describe checks the privileges for a query and returns its columns. It reads no rows.
func (e *Engine) Describe(ctx context.Context, c *call.Call, query string) (columns []result.Column, err error) {
	p, err := e.Plan(ctx, c, c.Catalog(e.Materializer), parse.Select{Text: query})
	if err == nil {
		err = e.CheckRights(c, p)
	}
	if err != nil {
		return nil, err
	}
	if p.FindsColumns() || p.planner.Questions > 0 {
		return nil, problem.New(problem.Unsupported, "a query with ? or with PIVOT without IN cannot be described").WithHint("write $1, and list the values of PIVOT")
	}
	err = p.withParameters(call.Statement{Call: c, Text: query}, func(p *Plan, st call.Statement) error {
		snap, bound, err := e.openForColumns(ctx, st.Call, p)
		if err != nil {
			return err
		}
		defer snap.Close()
		columns, err = bound.describe(ctx, st, snap.Snapshot)
		return err
	})
	return columns, err
}

// openForColumns returns a snapshot and a plan that suffice to find the columns of p.
func (e *Engine) openForColumns(ctx context.Context, c *call.Call, p *Plan) (*snapshot, *Plan, error) {
	var changes *access.Pending
	if x, ok := c.Definitions.(interface{ Changes() *access.Pending }); ok {
		changes = x.Changes()
	}
	snap, err := e.open(ctx, c, p, changes)
	if err == nil && p.planner.catalog.IsPrivate() { // the mirrors lack its definitions
		if p, _, err = p.over(ctx, c, snap, changes); err != nil {
			snap.Close()
		}
	}
	return snap, p, err
}

func (p *Plan) describe(ctx context.Context, st call.Statement, snap *duck.Snapshot) ([]result.Column, error) {
	var out result.Buffer
	run := func(before, after string) error {
		q := *p
		q.sql, q.edits = before+p.sql+after, append([]edit{{with: before}}, p.edits...)
		return q.stream(ctx, st, snap, &out)
	}
	if err := run("SELECT * FROM (", ") LIMIT 0"); err != nil {
		return nil, err
	}
	columns := out.Tables[0].Columns
	if !slices.ContainsFunc(columns, func(c result.Column) bool { return numbered.MatchString(c.Name) }) {
		return columns, nil
	}
	if err := run("DESCRIBE ", ""); err != nil {
		return nil, err
	}
	for i, row := range out.Tables[1].Rows {
		if !numbered.MatchString(row[0].Str()) {
			columns[i].Name = numbered.ReplaceAllString(columns[i].Name, "")
		}
	}
	return columns, nil
}
