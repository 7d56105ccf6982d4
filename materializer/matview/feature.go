package matview

import (
	"cmp"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/apply"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/internal/statekey"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// feature collects the changes of a batch, and then updates the affected views in dependency order.
type feature struct {
	apply.Base
	step apply.Step
	wake func(*catalog.Table, *catalog.Generation, *Status)

	catalog *catalog.Catalog // for which views were prepared
	views   map[log.TableID]*view

	update update // reused by maintain

	// Of the current batch:
	task    *Task
	changes map[log.TableID][]row.Change
	pending []*view // sorted by depth and ID
}

// view is a derived table that is prepared for one catalog.
type view struct {
	*catalog.Table
	depth       int // greater than that of the views that it reads
	output      Output
	generations []*generation
	frozen      *generation // see catalog.Frozen; nil if there is none
}

type generation struct {
	*catalog.Generation
	state   storage.PartitionName
	program *dataflow.Program
	inputs  []Input

	followed bool           // see IsFollowed
	layout   *catalog.Table // the view with the columns for which a frozen generation was planned, or nil
}

// New returns the plugin that maintains the derived tables in step. It calls wake for a table whose
// new status may concern the leader or a waiting reader.
func New(step apply.Step, wake func(*catalog.Table, *catalog.Generation, *Status)) apply.Plugin {
	return apply.Plugin{
		Feature: &feature{step: step, wake: wake}, Op: mutation.Advance, Guards: (*catalog.Table).IsMaterialized,
		Watches: func(t *catalog.Table) bool { return len(step.Catalog().Readers(t.ID)) > 0 },
	}
}

// Begin implements apply.Feature.
func (f *feature) Begin() ([]byte, error) {
	f.task, f.pending = nil, f.pending[:0]
	return nil, nil
}

// Plan implements apply.Feature.
func (f *feature) Plan(t *catalog.Table, m *mutation.Raw) (*problem.Error, error) {
	if m.Op == mutation.FillIndex || m.Op == mutation.Check {
		return nil, nil
	}
	if m.Op != mutation.Advance {
		return t.CheckWritable(identity.Insert), nil
	}
	k, err := decodeTask(m)
	if err != nil {
		return nil, err
	}
	outdated := problem.New(problem.VersionConflict, "the task of %s is outdated", t.QualifiedName())
	if f.task != nil || t.Derived.Generation(k.Generation) == nil {
		return outdated, nil
	}
	s, err := ReadStatus(f.step.Ordered(statekey.Feature(t.ID, k.Generation)))
	if err != nil {
		return nil, err
	}
	if s.Stopped || k.Kind.isSequenced() && k.Sequence != s.Sequence {
		return outdated, nil
	}
	f.task = k
	f.step.Report(mutation.Applied{})
	return nil, f.schedule(t)
}

// Write implements apply.Feature.
func (f *feature) Write(t *catalog.Table, c *row.Change, _ log.Appender) error {
	if f.changes == nil {
		f.changes = map[log.TableID][]row.Change{}
	}
	all := f.changes[t.ID]
	if all == nil {
		all = changeLists.Take()
	} else if len(all) == cap(all) { // append would copy a large batch five times
		all = slices.Grow(all, 3*len(all))
	}
	all = append(all, *c)
	all[len(all)-1].Timestamp = f.step.Entry().Timestamp
	if f.changes[t.ID] = all; len(all) > 1 {
		return nil
	}
	return f.schedule(f.step.Catalog().Readers(t.ID)...)
}

// schedule adds the tables of this Raft group to the pending views.
func (f *feature) schedule(tables ...*catalog.Table) error {
	for _, t := range tables {
		if !f.step.Holds(log.Partition{Table: t.ID}) {
			continue
		}
		v, err := f.prepare(t)
		if err != nil {
			return err
		}
		order := func(a, b *view) int { return cmp.Or(cmp.Compare(a.depth, b.depth), cmp.Compare(a.ID, b.ID)) }
		if i, found := slices.BinarySearchFunc(f.pending, v, order); !found {
			f.pending = slices.Insert(f.pending, i, v)
		}
	}
	return nil
}

func (f *feature) prepare(t *catalog.Table) (*view, error) {
	if c := f.step.Catalog(); c != f.catalog {
		f.catalog, f.views = c, map[log.TableID]*view{}
	}
	if v := f.views[t.ID]; v != nil {
		return v, nil
	}
	v := &view{Table: t, output: NewOutput(t)}
	f.views[t.ID] = v
	for _, g := range t.Derived.Generations() {
		prepared, err := f.prepareGeneration(t, g, Inputs(f.catalog, t, g))
		if err != nil {
			return nil, err
		}
		for _, in := range prepared.inputs {
			if in.Direct && in.Table.Derived != nil {
				source, err := f.prepare(in.Table)
				if err != nil {
					return nil, err
				}
				v.depth = max(v.depth, source.depth+1)
			}
		}
		v.generations = append(v.generations, prepared)
	}
	if t.Derived.Frozen == nil {
		return v, nil
	}
	return v, f.prepareFrozen(v)
}

func (f *feature) prepareGeneration(t *catalog.Table, g *catalog.Generation, inputs []Input) (_ *generation, err error) {
	prepared := &generation{Generation: g, state: statekey.Feature(t.ID, g.Number), program: new(dataflow.Program), inputs: inputs}
	prepared.followed = IsFollowed(f.catalog, t, g)
	if g.Plan != nil {
		if prepared.program, err = dataflow.Compile(g.Plan); err != nil {
			return nil, fmt.Errorf("this release does not understand the plan of %s; if a newer release wrote it, run that one: %w", t.QualifiedName(), err)
		}
	}
	for i, in := range inputs {
		inputs[i].former = formerTables(f.catalog, in.Table, g.Sources[i])
		inputs[i].path = in.pathFor(prepared.program)
	}
	return prepared, nil
}

// Accept implements apply.Feature. Updating a view can schedule the views that read it.
func (f *feature) Accept(out log.Appender) error {
	defer f.forgetChanges()
	for i := 0; i < len(f.pending); i++ { // pending grows
		v := f.pending[i]
		if err := f.maintain(v, out); err != nil {
			return fmt.Errorf("maintain %s: %w", v.QualifiedName(), err)
		}
	}
	return nil
}

func (f *feature) forgetChanges() {
	for _, all := range f.changes {
		changeLists.Release(all)
	}
	clear(f.changes)
}

// maintain updates all generations of v.
func (f *feature) maintain(v *view, out log.Appender) error {
	if v.frozen != nil {
		if waiting, err := f.resume(v, out); waiting || err != nil {
			return err
		}
	}
	waits, u := false, &f.update
	defer u.reset()
	for _, g := range v.generations {
		u.reset()
		u.feature, u.view, u.generation, u.store = f, v, g, f.step.Ordered(g.state)
		if err := u.run(out); err != nil {
			return err
		}
		waits = waits || g.Generation == v.Derived.Active && u.status.Role == Waiting
	}
	if waits {
		return f.handOver(v, out)
	}
	return nil
}
