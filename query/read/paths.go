package read

import (
	"context"

	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan/bind"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
)

// PathsTo returns the paths to the rows that a plain UPDATE or DELETE examines. where has no
// parameters, and rows are its candidates. If that may give a better path, it plans the condition as a
// query, which also understands OR, IS NULL, and partial and expression indexes.
func PathsTo(ctx context.Context, c *catalog.Catalog, rows *predicate.Rows, where expr.Node) []*access.Path {
	paths := []*access.Path{access.To(rows, nil)}
	_, _, unique := paths[0].Shape()
	if unique || where == nil || paths[0].Limited() && len(rows.Table.ComputingIndexes()) == 0 {
		return paths
	}
	table := &parse.Relation{Table: parse.TableName{Namespace: rows.Table.Namespace, Name: rows.Table.Name}}
	if t, _ := c.Table(table.Table.Namespace, table.Table.Name); t != rows.Table {
		return paths
	}
	q, err := bind.Query(&parse.Relational{From: table, Items: []parse.SelectItem{{Star: true}}, Where: expr.Unmarked(where)}, bind.Options{Catalog: c})
	if err != nil {
		return paths
	}
	if plan, err := exec.New(q.Query).Explain(ctx, exec.Env{User: rows.User()}, false); err == nil && len(plan.Paths) > 0 {
		return plan.Paths
	}
	return paths
}
