package write

import (
	"cmp"
	"context"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/authorize"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/constraint"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/triggerdef"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/duck"
	"kalamlog.dev/kalam/query/parse"
)

// reply selects the rows of the only write of a transaction from those of its triggers.
type reply struct {
	table  log.TableID
	places []int // in the batch; -1 for a skipped row

	header  *mutation.Batch    // of WriteBatch, else nil
	applied []mutation.Applied // of its rows, if the transaction has been on disk from the start
}

// KeepReply stores the outcome of the transaction's only write with its idempotency key.
func (x *Interactive) KeepReply() { x.reply = new(reply) }

// isDue reports whether the commit must store a reply, even without changes. r may be nil.
func (r *reply) isDue() bool { return r != nil && r.table != 0 }

// withReply adds the selection of the reply to the last mutations of a commit.
func (x *Interactive) withReply(last []mutation.Mutation) []mutation.Mutation {
	if !x.reply.isDue() {
		return last
	}
	end := constraint.End{Reply: make([]int, len(x.reply.places))}
	for i, place := range x.reply.places {
		if place >= 0 {
			end.Reply[i] = len(x.tx.changes.Batch.Mutations) + len(last) - place
		}
	}
	return append(last, end.Mutation(x.reply.table))
}

// prepareReply gives a transaction without changes the Raft group of its reply.
func (x *Interactive) prepareReply() error {
	if !x.reply.isDue() || !x.tx.changes.IsEmpty() {
		return nil
	}
	return cmp.Or(x.tx.changes.Truncate(x.tx.changes.Mark().InMemory()), x.tx.changes.Evaluate([]mutation.Mutation{constraint.End{}.Mutation(x.reply.table)}))
}

// checkTriggers precedes the evaluation of mutations of one locked table. It fails if they would skip a
// trigger, and otherwise lets the commit check that again.
func (x *Interactive) checkTriggers(s *statement, mutations []mutation.Mutation) error {
	var w triggerdef.Write
	for i := range mutations {
		w.Table, w.Events = mutations[i].Partition.Table, w.Events|triggerdef.EventsOf(&mutations[i])
	}
	if s.fires != nil || w.Events == 0 {
		return nil
	}
	c := x.Catalog()
	if triggerdef.Concern(c, w) {
		return duck.ErrCatalogChanged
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
