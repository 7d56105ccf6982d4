package derived

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"kalamlog.dev/kalam/internal/feature"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/ddl"
	"kalamlog.dev/kalam/materializer/matview"
	"kalamlog.dev/kalam/materializer/queue"
	"kalamlog.dev/kalam/materializer/row"
	"kalamlog.dev/kalam/materializer/storage"
)

// resume makes a queue or a stream keep its rows, and get further ones from the new plan.
func (b *rebinding) resume(ctx context.Context) error {
	g, old := &b.generation, b.old.Derived
	if !b.Queue && !b.planned.AppendOnly {
		return b.explain(problem.New(problem.InvalidDefinition, "it is a stream, but rows could leave its result"))
	}
	if err := b.Writer.Require(ctx, feature.Conversions, "changing a source of a "+b.old.Noun()); err != nil {
		return err
	}
	t, err := b.retype()
	if err != nil {
		return b.explain(err)
	}
	t = b.withGroups(t)
	if old.Active == nil {
		g.Start = old.Next.Start
		return b.edit.ReplaceTable(ddl.WithNext(t, g), b.Now).Apply()
	}
	frozen := b.frozen()
	if err := cmp.Or(b.checkState(), b.followCopies(frozen), b.checkConversions(), b.checkJobs(ctx, t)); err != nil {
		return err
	}
	g.Start = catalog.FromCommit
	return b.edit.ReplaceTable(ddl.WithActive(t, g, frozen), b.Now).Apply()
}

// isPending reports whether the transaction has already defined the active generation, which has not run.
func (b *rebinding) isPending() bool {
	return b.old.Derived.Active.Number != b.committed.Derived.Active.Number
}

// frozen returns the generation that the new one continues.
func (b *rebinding) frozen() *catalog.Frozen {
	if b.isPending() {
		return b.old.Derived.Frozen
	}
	return ddl.Freeze(b.before, b.old)
}

// checkState returns an error unless the sources suffice to compute the state again.
func (b *rebinding) checkState() error {
	running := *b.derivation
	running.old = b.committed
	status, err := b.Materializer.Readiness().ViewStatus(b.committed, b.committed.Derived.Active)
	if err != nil || status.Stopped { // the new generation stops too
		return err
	}
	return b.asExpired(running.checkRecomputable(&status))
}

// checkConversions refuses a conversion after which the earlier rows of a source are unknown.
func (b *rebinding) checkConversions() error {
	for _, c := range b.sourceChanges() {
		if c.old.ID != c.next.ID && c.conversion() == nil {
			return b.errUntraceable(b.old, "the conversion is volatile")
		}
	}
	return nil
}

// followCopies handles the sources that were replaced with copies. What the transaction has written to the
// originals is processed by the new generation if it needs no state, and otherwise by the frozen one.
func (b *rebinding) followCopies(frozen *catalog.Frozen) error {
	stateless := b.Queue && dataflow.IsStateless(b.generation.Plan)
	for port := range b.generation.Sources {
		s := &b.generation.Sources[port]
		t := b.catalog.TableByID(s.Table)
		i := slices.IndexFunc(b.old.Derived.Active.Sources, func(old catalog.Source) bool { return t.HasHadID(old.Table) })
		if i < 0 {
			continue
		}
		old := b.old.Derived.Active.Sources[i]
		switch since := slices.IndexFunc(t.Predecessors, func(p catalog.Predecessor) bool { return p.Table == old.Table }); {
		case stateless:
			s.Former = slices.Clip(old.Former)
			for j := since; j >= 0 && j < len(t.Predecessors); j++ {
				s.Former = append(s.Former, t.Predecessors[j].Table)
			}
		case since >= 0 && b.isPending():
			if err := b.checkUnwritten(old.Table, frozen); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkUnwritten returns an error if the transaction has written to a replaced source what neither generation
// would process: the frozen one knows an earlier form of the table, and the new one only its copy.
func (b *rebinding) checkUnwritten(id log.TableID, frozen *catalog.Frozen) error {
	t, changes := b.before.TableByID(id), b.Transaction().Changes()
	refusal := b.errUntraceable(b.old, "the transaction has written to "+t.QualifiedName()+" between two changes of its definition")
	if changes.Spilled() { // the changes cannot be read
		counts, err := changes.CountByPartition(t)
		if err == nil && exceedsCopy(t, counts) {
			return refusal
		}
		return err
	}
	preview, err := changes.Preview()
	if err != nil {
		return err
	}
	var known uint32 // the schema version up to which the frozen generation sees t
	if i := slices.IndexFunc(frozen.Sources, func(s catalog.Source) bool { return s.Table == id }); i >= 0 {
		known = frozen.SourceVersions[i]
	}
	inputs := matview.Inputs(b.before, b.old, b.old.Derived.Active)
	for _, c := range preview.Changes() {
		if c.Partition.Table != id || t.IsCopied(c) || writtenUpTo(c.Old, known) && writtenUpTo(c.New, known) {
			continue
		}
		for i := range inputs {
			if inputs[i].Table.ID != id {
				continue
			}
			if deltas, err := inputs[i].AppendChange(nil, c, &matview.Cursor{Done: true}); err != nil || len(deltas) > 0 {
				return cmp.Or(err, refusal)
			}
		}
	}
	return nil
}

// exceedsCopy reports whether t has more changes in each partition than its copy and its conversions explain.
func exceedsCopy(t *catalog.Table, counts []log.Offset) bool {
	passes := log.Offset(1)
	for _, s := range t.Versions {
		if s.Conversion != nil {
			passes++
		}
	}
	for p, n := range counts {
		if copied := t.Predecessor().Copied; n > 0 && (!t.IsNew() || copied == nil || n > passes*(copied[p]-t.FirstOffset)) {
			return true
		}
	}
	return false
}

// writtenUpTo reports whether raw is nil, or a row with a schema version up to last.
func writtenUpTo(raw []byte, last uint32) bool {
	version, err := row.SchemaVersion(raw)
	return len(raw) == 0 || err == nil && version <= last
}

// checkJobs returns an error unless each job of the queue keeps its values and its group in the definition next.
func (b *rebinding) checkJobs(ctx context.Context, next *catalog.Table) error {
	if !b.Queue || b.changes == nil {
		return nil
	}
	v, err := b.Materializer.View()
	if err != nil {
		return err
	}
	defer v.Close()
	stored := v.Catalog().TableByID(b.old.ID)
	if stored == nil {
		return nil // the change is rejected
	}
	for job, err := range v.Scan(stored, 0, storage.Range{}) {
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		converted, err := next.DecodeRow(job.Raw)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(b.changes, func(c columnChange) bool { return converted.Unknown(c.place) }) {
			return b.errUntraceable(b.old, "an unfinished job has a value that cannot be converted")
		}
		if !bytes.Equal(queue.GroupOf(stored, &job.Row), queue.GroupOf(next, &converted)) {
			return b.errUntraceable(b.old, "an unfinished job would get another value of ordered_by")
		}
	}
	return nil
}
