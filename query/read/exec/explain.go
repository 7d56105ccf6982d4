package exec

import (
	"cmp"
	"context"
	"strings"

	"kalamlog.dev/kalam/query/read/access"
)

// Explanation describes the operators of a query.
type Explanation struct {
	Plan string // one line for each operator
	// The other fields are set if the query reads one table once.
	Paths    []*access.Path // a row can be on several of them
	Covering bool
	Sorted   bool // the rows are sorted afterwards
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
	out.Plan = strings.Join(w.lines, "\n")
	if len(w.scans) != 1 || len(p.query.Lazy) > 0 || w.branches {
		return out, nil
	}
	s := w.scans[0]
	out.Covering, out.Sorted = s.covering, w.sorts
	for i := range s.routes {
		path, err := s.routes[i].path(x, s.Scan)
		if err != nil {
			return out, err
		}
		out.Paths = append(out.Paths, cmp.Or(path, access.ToKeys(s.Table)))
	}
	return out, nil
}

type explainer struct {
	lines    []string
	scans    []*scan
	sorts    bool
	branches bool // an operator has several inputs or paths
}

func (w *explainer) add(op operator, indent string) {
	line, inputs := op.describe()
	if line != "" {
		w.lines, indent = append(w.lines, indent+line), indent+"  "
	}
	switch op := op.(type) {
	case *scan:
		w.scans = append(w.scans, op)
	case *orderTrial:
		w.branches = true
	case *sorter:
		w.sorts = true
	}
	w.branches = w.branches || len(inputs) > 1
	for _, in := range inputs {
		w.add(in, indent)
	}
}
