package matview

import (
	"errors"
	"slices"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/dataflow"
	"kalamlog.dev/kalam/materializer/row"
)

// This file lets a catalog.Frozen generation finish its backlog. It sees each table with the schema version
// for which it was planned. To its joins, a row that is written in a later version is a deleted row.

func (f *feature) prepareFrozen(v *view) (err error) {
	frozen := v.Derived.Frozen
	inputs := inputsOf(f.catalog, v.Table, &frozen.Generation, func(port int) *catalog.Table {
		return asOfVersion(f.catalog.StoredTable(frozen.Sources[port].Table), frozen.SourceVersions[port])
	})
	for i := range inputs {
		inputs[i].frozen = true
	}
	if v.frozen, err = f.prepareGeneration(v.Table, &frozen.Generation, inputs); err == nil {
		v.frozen.layout = asOfVersion(v.Table, frozen.Version)
	}
	return err
}

// asOfVersion returns t without the later schema versions, and with the keys and indexes that are still
// valid for the earlier rows. It returns nil if t is nil.
func asOfVersion(t *catalog.Table, version uint32) *catalog.Table {
	if t == nil {
		return nil
	}
	old := t.Copy()
	old.Versions, old.Checks = nil, nil
	for _, s := range t.Versions[:min(int(version), len(t.Versions))] {
		old.Versions = append(old.Versions, new(*s)) // Prepare modifies it
	}
	lacks := func(id uint32) bool { return old.Schema().ColumnByID(id) < 0 }
	old.Indexes = slices.DeleteFunc(slices.Clone(t.Indexes), func(ix *catalog.Index) bool {
		return ix.Computed || ix.Partial || ix.IsInverted() || slices.ContainsFunc(ix.Columns, lacks)
	})
	old.Keys = slices.DeleteFunc(slices.Clone(t.Keys), func(k *catalog.Key) bool {
		return !k.IsPlain() || slices.ContainsFunc(k.Parts, func(p catalog.KeyPart) bool { return lacks(p.Column) })
	})
	old.Prepare()
	return old
}

// hides reports whether the encoded row raw does not exist for the generation.
func (in *Input) hides(raw []byte) bool {
	if !in.frozen || len(raw) == 0 {
		return false
	}
	version, err := row.SchemaVersion(raw)
	return err == nil && version > in.Table.Schema().Version
}

// drain handles a batch for a frozen generation, and retires it once it has published everything. tasked
// tells that the batch has a task for its successor.
func (u *update) drain(tasked bool, out log.Appender) error {
	s := &u.status
	if s.Stopped || s.Role == Retired {
		return nil
	}
	if err := u.collectFrozen(); err != nil {
		return err
	}
	if len(u.deltas) > 0 || !u.isDrained() {
		var task *Task
		if tasked {
			task = &Task{Kind: Work, Budget: CatchUpBudgets * u.generation.Budget}
		}
		if err := u.work(task, out); errors.Is(err, dataflow.ErrFailed) {
			u.stop(err.Error())
		} else if err != nil {
			return err
		}
	}
	if !s.Stopped && u.isDrained() {
		s.Role = Retired
	}
	s.write(u.store)
	return nil
}

func (u *update) isDrained() bool {
	return u.status.Current() && !u.status.Busy() && !u.awaitsReplaced()
}

// awaitsReplaced reports whether a large transaction may still write a table that it has replaced.
func (u *update) awaitsReplaced() bool {
	committing := func(t *catalog.Table) bool { return u.feature.step.IsCommitting(t.ID) }
	return slices.ContainsFunc(u.generation.inputs, func(in Input) bool {
		return in.Direct && (in.Table.Dropped != nil && committing(in.Table) || slices.ContainsFunc(in.former, committing))
	})
}

// collectFrozen is collect for a frozen generation. It processes only what a transaction has written to a
// table before it replaced that with a copy, unless its successor does.
func (u *update) collectFrozen() (err error) {
	for i := range u.generation.inputs {
		in, source := &u.generation.inputs[i], u.generation.Sources[i]
		if !in.Direct {
			continue
		}
		inherited := slices.ContainsFunc(u.view.Derived.Active.Sources, func(s catalog.Source) bool {
			return s.Former != nil && (s.Table == source.Table || slices.Contains(s.Former, source.Table))
		})
		if !inherited {
			if u.deltas, err = u.appendFormer(u.deltas, in, &u.status.Cursors[i]); err != nil {
				return err
			}
		}
		if err := u.collectVisible(in, in.Table.Dropped != nil && !inherited); err != nil {
			return err
		}
	}
	return nil
}

// collectVisible converts the changes of a source as far as the generation sees them. Unless it processes
// them, they only correct its lookups.
func (u *update) collectVisible(in *Input, processes bool) (err error) {
	changes := slices.Clone(u.changesOf(in))
	for i := 0; i < len(changes) && err == nil; i++ {
		c, to := &changes[i], &u.announced
		hidesOld, hidesNew := in.hides(c.Old), in.hides(c.New)
		if hidesOld {
			c.Old = nil
		}
		if hidesNew {
			c.New = nil
		}
		if processes && !hidesOld && !hidesNew {
			to = &u.deltas
		}
		*to, err = in.appendDeltas(*to, c)
	}
	if err != nil {
		return err
	}
	return u.status.Cursors[in.port].list.follow(in, changes, u.store)
}
