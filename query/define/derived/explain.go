package derived

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/view/viewtree"
)

// Explain describes the operators that Create would define.
func (s *Definer) Explain(ctx context.Context, st parse.CreateDerived, out viewtree.Output) error {
	d, err := s.derive(ctx, st)
	if err != nil {
		return err
	}
	if d == nil {
		out.Add("path", "nothing to do, because %s exists", st.Table.Table)
		return nil
	}
	neighbor := d.old // a table in the Raft group of the new one
	for _, s := range d.generation.Sources {
		if t := d.catalog.TableByID(s.Table); t.Topic == nil {
			neighbor = cmp.Or(neighbor, t)
		}
	}
	out.Add(d.table.Noun(), "%s", d.table.QualifiedName())
	return viewtree.Explain(&d.generation, matview.Inputs(d.catalog, cmp.Or(neighbor, d.table), &d.generation), new(dataflow.Progress), out)
}
