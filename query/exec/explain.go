package exec

import (
	"context"
	"slices"
	"strings"

	"kalamlog.dev/kalam/query/access"
)

// Explanation describes the operators of a query.
type Explanation struct {
	Plan string // one line for each operator
	// Path is set if the query reads one table once. Sorted then tells that it sorts the rows afterwards.
	Path   *access.Path
	Sorted bool
}

// Explain describes the query without running it. With checkSizes, it returns a *Fallback for a large
// table that has no usable index; otherwise the result does not depend on any rows.
func (p *Program) Explain(ctx context.Context, e Env, checkSizes bool) (out Explanation, _ error) {
	x, err := p.start(ctx, e)
	defer p.finish(x)
	if err != nil {
		return out, err
	}
	var w explainer
	w.add(x.tree.root.op, "")
	for _, c := range x.tree.root.lazy.Columns() {
		if op := x.tree.lazy[c].op; op != nil {
			w.lines = append(w.lines, "subquery")
			w.add(op, "  ")
		}
	}
	for _, s := range w.scans {
		if s.whole != nil && (checkSizes || e.SmallTable == 0) {
			if _, err := s.load(x); err != nil {
				return out, err
			}
		}
	}
	out.Plan, out.Sorted = strings.Join(w.lines, "\n"), slices.ContainsFunc(w.lines, func(line string) bool { return strings.HasSuffix(line, " sort") || line == "sort" })
	if len(w.scans) == 1 && len(w.scans[0].routes) == 1 && len(p.query.Lazy) == 0 && !w.branches {
		s := w.scans[0]
		if out.Path, err = s.routes[0].path(x, s.Scan); out.Path == nil {
			out.Path = access.ToKeys(s.Table)
		}
		out.Path.Covering = s.covering
	}
	return out, err
}

type explainer struct {
	lines    []string
	scans    []*scan
	branches bool // an operator has several inputs
}

func (w *explainer) add(op operator, indent string) {
	line, inputs := op.describe()
	if line != "" {
		w.lines, indent = append(w.lines, indent+line), indent+"  "
	}
	if s, ok := op.(*scan); ok {
		w.scans = append(w.scans, s)
	}
	w.branches = w.branches || len(inputs) > 1
	for _, in := range inputs {
		w.add(in, indent)
	}
}
