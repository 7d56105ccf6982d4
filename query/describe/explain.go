package describe

import (
	"bytes"
	"cmp"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/view/viewtree"
)

// ExplainDerived answers EXPLAIN MATERIALIZED VIEW and EXPLAIN QUEUE with a tree for each generation.
func (e *Engine) ExplainDerived(st call.Statement, x parse.Explain, out viewtree.Output) error {
	v, err := e.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	c := st.Catalog(e.Materializer)
	t, err := st.Known(c, x.Derived)
	switch {
	case err != nil:
		return err
	case t.Noun() != x.Noun:
		return problem.New(problem.Unsupported, "%s is a %s, not a %s", t.QualifiedName(), t.Noun(), x.Noun)
	case !ofTableOwner(c, st.Caller, textsOf(t.Namespace, t.Name)):
		return problem.New(problem.Forbidden, "must be owner of %s and see all rows of its sources to explain it", t.QualifiedName())
	}
	reports, err := v.ViewReports()
	for _, g := range t.Derived.Generations() {
		report := materializer.ViewReport{Condition: "building"} // a transaction may have yet to commit it
		for _, r := range reports {
			if r.Table.ID == t.ID && r.Generation.Number == g.Number && bytes.Equal(r.Generation.Plan, g.Plan) {
				report = r
			}
		}
		out.Add(x.Noun, "%s; %s; rows: %d; state entries: %d", t.QualifiedName(), report.Condition, report.Rows, report.State)
		err = cmp.Or(err, viewtree.Explain(g, matview.Inputs(c, t, g), &report.Progress, out))
	}
	return err
}
