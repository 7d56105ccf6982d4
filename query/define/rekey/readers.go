package rekey

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/dataflow/flowplan"
	"kalamlog.dev/kalam/materializer/ddl"
)

// This file decides what happens to the materialized views and queues of the table.

// withReaders calls substitute, and makes all that reads the table follow its copy.
func (r *Change) withReaders(ctx context.Context, d *ddl.Editor, s ddl.Substitution, substitute func() error) error {
	before := d.Catalog
	readers := before.DependentViews(r.Old.QualifiedName(), nil)
	slices.Reverse(readers)
	if err := r.SetAside(ctx, d, readers); err != nil {
		return err
	}
	err := substitute()
	for i := 0; i < len(readers) && err == nil; i++ {
		switch v, t := readers[i], readers[i].Table; {
		case t == nil:
			err = d.CreateView(v, true, v.Created).Apply()
		case r.continues(before, t) && hasSources(d.Catalog, s.Following(t)):
			err = d.ReplaceTable(s.Following(t), r.Now).Apply()
		default:
			err = r.Rebind(ctx, before, d, t, cmp.Or(t.Derived.Next, t.Derived.Active).Query)
		}
	}
	return err
}

func hasSources(c *catalog.Catalog, t *catalog.Table) bool {
	return !slices.ContainsFunc(t.Sources(), func(s catalog.Source) bool { return c.TableByID(s.Table) == nil })
}

// rebuilt returns the materialized views of the table that must be computed again.
func (r *Change) rebuilt(c *catalog.Catalog) []*catalog.Table {
	return slices.DeleteFunc(c.Readers(r.Old.ID), func(t *catalog.Table) bool { return t.AppendsResults() || r.continues(c, t) })
}

// continues reports whether the state of a derived table is also valid for the copy.
func (r *Change) continues(c *catalog.Catalog, t *catalog.Table) bool {
	for _, g := range t.Derived.Generations() {
		for port, s := range g.Sources {
			if s.Table == r.Old.ID && (!r.ignoresKey(t, g, port) || !r.hasAllRows(c, t, g)) {
				return false
			}
		}
	}
	return r.Writer.Has(feature.Recovery)
}

// hasAllRows reports whether a generation of t has no position in the old table.
func (r *Change) hasAllRows(c *catalog.Catalog, t *catalog.Table, g *catalog.Generation) bool {
	if t.IsNew() {
		return true
	}
	if c.AwaitsBuild(t) && g.Number == t.Derived.Last { // it has no state yet
		return false
	}
	s, err := r.Materializer.Readiness().ViewStatus(t, g)
	return err == nil && (s.Stopped || s.Filled(g) && c.GroupOf(log.Partition{Table: t.ID}) == c.GroupOf(log.Partition{Table: r.Old.ID}))
}

// ignoresKey reports whether a generation of t neither stores the keys of a source nor relies on them.
func (r *Change) ignoresKey(t *catalog.Table, g *catalog.Generation, port int) bool {
	var plan dataflow.Plan
	columns, s := g.Sources[port].Columns, r.Old.Schema()
	if json.Unmarshal(g.Plan, &plan) != nil || slices.ContainsFunc(columns, func(id int64) bool { return id < 0 }) {
		return false
	}
	readsKey := !slices.ContainsFunc(s.Key, func(i int) bool { return !slices.Contains(columns, int64(s.Columns[i].ID)) })
	use := keyUseOf(plan.Root, port, readsKey)
	return use == unused || use == passed && t.IsQueue()
}

// QueueOfKey returns a queue whose jobs are identified by the stored key of t, or nil.
func QueueOfKey(c *catalog.Catalog, t *catalog.Table) *catalog.Table {
	for _, reader := range c.Readers(t.ID) {
		switch {
		case !passesKey(t, reader):
		case reader.IsQueue():
			return reader
		case reader.HasHiddenKey():
			if queue := QueueOfKey(c, reader); queue != nil {
				return queue
			}
		}
	}
	return nil
}

// passesKey reports whether the key of a source, or a column of that key, can identify the rows of a reader.
func passesKey(source, reader *catalog.Table) bool {
	s := source.Schema()
	isKey := func(id int64) bool { return id >= 0 && s.IsKey(s.ColumnByID(uint32(id))) }
	for _, g := range reader.Derived.Generations() {
		for port, in := range g.Sources {
			var plan dataflow.Plan
			if in.Table == source.ID && (slices.ContainsFunc(in.Columns, isKey) || json.Unmarshal(g.Plan, &plan) != nil || reachesResult(plan.Root, port)) {
				return true
			}
		}
	}
	return false
}

// reachesResult reports whether the rows of a source reach the output of n without being grouped.
func reachesResult(n *flowplan.Node, port int) bool {
	return n.Op == flowplan.Source && n.Source == port ||
		n.Op != flowplan.Group && slices.ContainsFunc(n.Inputs, func(in *flowplan.Node) bool { return reachesResult(in, port) })
}

// keyUse tells what an operator and its inputs do with the keys of a source.
type keyUse int

const (
	unused keyUse = iota
	passed        // they identify its output rows
	stored
)

func keyUseOf(n *flowplan.Node, port int, readsKey bool) (use keyUse) {
	if n.Op == flowplan.Source && n.Source == port {
		return passed
	}
	for _, in := range n.Inputs {
		use = max(use, keyUseOf(in, port, readsKey))
	}
	if use != passed || slices.Contains([]flowplan.Op{flowplan.Filter, flowplan.Project, flowplan.Union, flowplan.Expand}, n.Op) {
		return use
	}
	// The key of a view omits the group keys that depend on a primary key.
	if n.Op == flowplan.Group && (!readsKey || len(n.Keys) < 2) && !slices.ContainsFunc(n.Aggregates, keepsRows) {
		return unused
	}
	return stored
}

func keepsRows(a flowplan.Aggregate) bool {
	return !slices.Contains([]string{"count", "sum", "avg"}, a.Func)
}
