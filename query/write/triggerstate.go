package write

import (
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/restart"
	"kalamlog.dev/kalam/query/parse"
)

// checkTriggers precedes the evaluation of mutations of one locked table. It fails if they would skip a
// trigger, and otherwise lets the commit check that again.
func (x *Interactive) checkTriggers(s *statement, mutations []mutation.Mutation) error {
	var w triggerdef.Write
	for i := range mutations {
		w.Table, w.Events = mutations[i].Partition.Table, w.Events|triggerdef.EventsOf(&mutations[i])
	}
	if s.fires != nil || s.Backfill || w.Events == 0 {
		return nil
	}
	c := x.Catalog()
	if triggerdef.Concern(c, w) {
		return restart.ErrCatalogChanged
	}
	x.triggers.Assume(c.Committed(), w)
	return nil
}

// setTriggerMode applies SET CONSTRAINTS to the triggers with a name, and reports whether there are any.
func (x *Interactive) setTriggerMode(c *call.Call, name parse.TableName, deferred bool) (found bool, _ error) {
	for _, o := range x.Catalog().Objects().Named(catalog.TriggerObject, c.NamespaceOf(name), name.Name) {
		g, err := triggerdef.Decode(o)
		switch {
		case err != nil:
			return false, err
		case !g.Constraint || !authorize.For(x.Catalog(), c.Caller).SeesObject(o):
			continue
		case deferred && !g.Deferrable:
			return false, errNotDeferrable(name)
		}
		x.triggers.SetMode(o, deferred)
		found = true
	}
	return found, nil
}

// HasDeferredTriggers reports whether FireDeferred may have work.
func (x *Interactive) HasDeferredTriggers() bool { return x.triggers.HasDeferred() }

// FireDeferred must follow SET CONSTRAINTS and precede the commit; see trigger.State.FireDeferred.
func (x *Interactive) FireDeferred(ctx context.Context, c *call.Call, commits bool) error {
	return x.triggers.FireDeferred(ctx, c, commits)
}

// truncatesTriggered reports whether triggers concern the removal of all rows of t.
func (s *statement) truncatesTriggered(t *catalog.Table) bool {
	return triggerdef.Concern(s.Catalog(s.Materializer), triggerdef.Write{Table: t.ID, Events: triggerdef.Delete | triggerdef.Truncate})
}

// aroundTruncate calls empty between the triggers of some locked tables. The privilege DELETE allows
// TRUNCATE, but must not be a way around the triggers for DELETE.
func (s *statement) aroundTruncate(ctx context.Context, tables []*catalog.Table, empty func() error) error {
	c, x := s.Catalog(s.Materializer), s.Interactive()
	var all []*firing
	for _, t := range tables {
		x.triggers.Assume(c.Committed(), triggerdef.Write{Table: t.ID, Events: triggerdef.Delete | triggerdef.Truncate})
		if triggerdef.Concern(c, triggerdef.Write{Table: t.ID, Events: triggerdef.Delete}) && authorize.For(c, s.Caller).RequireOwner(t.Object()) != nil {
			return problem.New(problem.Forbidden, "only the owner can truncate %s, because that skips triggers for DELETE", t.QualifiedName()).WithHint("use DELETE")
		}
		if s.truncatesTriggered(t) {
			all = append(all, s.newFiring(t, triggerdef.Truncate, nil))
		}
	}
	for _, f := range all {
		defer f.run.Close()
		s.fires = all[0]
		if err := f.begin(ctx); err != nil {
			return err
		}
	}
	err := empty()
	for i := 0; err == nil && i < len(all); i++ {
		err = all[i].finish(ctx)
	}
	return err
}
