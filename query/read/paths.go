package read

import (
	"context"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/plan"
	"kalamlog.dev/kalam/query/plan/bind"
	"kalamlog.dev/kalam/query/plan/predicate"
	"kalamlog.dev/kalam/query/read/access"
	"kalamlog.dev/kalam/query/read/exec"
)

// PathsTo returns the paths to the rows that a plain UPDATE or DELETE examines. where has no
// parameters, and rows are its candidates. If that may give a better path, it plans the condition as a
// query, which also understands OR, IS NULL, and partial and expression indexes.
func PathsTo(ctx context.Context, c *catalog.Catalog, rows *predicate.Rows, where expr.Node) []*access.Path {
	paths, _ := new(KeptSearch).PathsTo(ctx, c, rows, nil, func() expr.Node { return where })
	return paths
}

// KeptSearch has the latest plan of one condition with typed parameters. It is safe for concurrent use.
type KeptSearch struct{ last atomic.Pointer[searchPlan] }

// searchPlan is a variant of SELECT * FROM table WHERE condition. It has no program if there is no plan.
type searchPlan struct {
	variant
	catalog uint64
	table   *catalog.Table
}

// PathsTo is like the function of that name. The result of where may depend only on the types of params. planned
// reports that the kept plan did not serve.
func (s *KeptSearch) PathsTo(ctx context.Context, c *catalog.Catalog, rows *predicate.Rows, params []datum.Value, where func() expr.Node) (_ []*access.Path, planned bool) {
	paths := []*access.Path{access.To(rows, nil)}
	if _, _, unique := paths[0].Shape(); unique || paths[0].Limited() && len(rows.Table.ComputingIndexes()) == 0 {
		return paths, false
	}
	p, signature := s.last.Load(), string(bind.AppendSignature(nil, params))
	if planned = p == nil || p.catalog != c.Version() || p.table != rows.Table || p.signature != signature || !p.hasInlined(params); planned {
		p = planSearch(c, rows.Table, where(), params)
		p.signature = signature
		s.last.Store(p)
	}
	if p.program != nil {
		if plan, err := p.program.Explain(ctx, exec.Env{User: rows.User(), Params: params}, false); err == nil && len(plan.Paths) > 0 {
			return plan.Paths, planned
		}
	}
	return paths, planned
}

func planSearch(c *catalog.Catalog, t *catalog.Table, where expr.Node, params []datum.Value) *searchPlan {
	p := &searchPlan{catalog: c.Version(), table: t}
	p.Query = new(plan.Query)
	if named, _ := c.Table(t.Namespace, t.Name); where == nil || named != t {
		return p
	}
	table := &parse.Relation{Table: parse.TableName{Namespace: t.Namespace, Name: t.Name}}
	q := &parse.Relational{From: table, Items: []parse.SelectItem{{Star: true}}, Where: expr.Unmarked(where)}
	if err := p.bind(q, bind.Options{Catalog: c, Params: params, Translated: len(params) > 0}); err == nil {
		p.program = exec.New(p.Query)
	}
	return p
}
